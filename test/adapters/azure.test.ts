// Runs the store contract against the Azure adapters on Azurite.
import { objectStoreContract } from '../contract/object-store.ts'
import { openOverFetch } from '../stores/over-fetch.ts'
import { serverFixture } from '../stores/fixture.ts'

objectStoreContract('openAzureStore() on Azurite', async () => ({
  ...(await serverFixture('azurite')),
  manyKeys: 300,
}))

objectStoreContract('openFetchAzureStore() on Azurite', async () => ({
  ...(await serverFixture('azurite', openOverFetch)),
  manyKeys: 120,
}))
