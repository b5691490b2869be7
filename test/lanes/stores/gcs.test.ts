import { objectStoreContract } from '../../contract/object-store.ts'
import { openOverFetch } from '../../stores/over-fetch.ts'
import { serverFixture } from '../../stores/fixture.ts'

objectStoreContract('openGcsStore() on fake-gcs-server', () => serverFixture('fake-gcs-server'))
objectStoreContract('openFetchGcsStore() on fake-gcs-server', () =>
  serverFixture('fake-gcs-server', openOverFetch),
)
