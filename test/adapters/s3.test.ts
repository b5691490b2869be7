// Runs the store contract against both S3 adapters on the in-process fake.
import { objectStoreContract } from '../contract/object-store.ts'
import { openOverFetch } from '../stores/over-fetch.ts'
import { serverFixture } from '../stores/fixture.ts'

// The real servers are in test/lanes/stores.
objectStoreContract('openS3Store() on a fake', () => serverFixture('fake-s3'))
objectStoreContract('openFetchS3Store() on a fake', () => serverFixture('fake-s3', openOverFetch))
