// KMS credentials in a Worker. They are the secrets that its object store uses.
import { UsageError } from '../../src/base/errors.ts'
import { serviceAccountTokens } from '../object-store/fetch-gcs.ts'
import {
  awsSecrets,
  azureApplication,
  parseServiceAccount,
  requireSecret,
  type StoreSecrets,
} from '../object-store/open-web.ts'
import type { KmsCredentials } from './services.ts'

const GOOGLE_SCOPE = 'https://www.googleapis.com/auth/cloudkms'

/** Resolves credentials from `secrets`. A missing secret throws UsageError when it is needed. */
export const webCredentials = (secrets: StoreSecrets): KmsCredentials => ({
  aws: async () => awsSecrets(secrets),
  google: async (signal) => {
    const key = parseServiceAccount(requireSecret(secrets.GOOGLE_CREDENTIALS, 'GOOGLE_CREDENTIALS'))
    return serviceAccountTokens(key, GOOGLE_SCOPE)(signal)
  },
  azure: async (resource, signal) => {
    const fetchToken = azureApplication(secrets, resource)
    if (fetchToken !== null) return (await fetchToken(signal)).token
    throw new UsageError(
      'Key Vault needs the secrets AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_CLIENT_SECRET',
    )
  },
})
