// Runs the store contract on a versioned bucket, with only the broker's IAM policy.
import { objectStoreContract } from '../../contract/object-store.ts'
import { openOverFetch } from '../../stores/over-fetch.ts'
import { serverRig } from '../../stores/rig.ts'

objectStoreContract('openS3Store() under the policy', () => serverRig('versitygw-iam'))
objectStoreContract('openFetchS3Store() under the policy', () =>
  serverRig('versitygw-iam', openOverFetch),
)
