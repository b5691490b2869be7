// Runs the store contract on a versioned bucket, with only the broker's IAM policy.
import { objectStoreContract } from '../../contract/object-store.ts'
import { openOverFetch } from '../../stores/over-fetch.ts'
import { serverFixture } from '../../stores/fixture.ts'

objectStoreContract('openS3Store() under the policy', () => serverFixture('versitygw-iam'))
objectStoreContract('openFetchS3Store() under the policy', () =>
  serverFixture('versitygw-iam', openOverFetch),
)
