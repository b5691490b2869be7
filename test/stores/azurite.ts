// Azurite, Microsoft's emulator of Azure Blob Storage, in memory. It checks shared keys, SAS and
// MD5 sums. Its main file is started directly: npx would leave a child behind.
import { createRequire } from 'node:module'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { freePort } from '../support/ports.ts'
import { newFolder } from '../support/folders.ts'
import { startChild, type StoreServer } from './child.ts'

/** The account and key that Azurite is documented to have. */
const ACCOUNT = 'devstoreaccount1'
const KEY =
  'Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=='

/** Starts Azurite with one container. With a PEM file for TLS, it also accepts OAuth tokens. */
export async function startAzurite(pem?: string): Promise<StoreServer> {
  const require = createRequire(import.meta.url)
  const main = join(dirname(require.resolve('azurite/package.json')), 'dist/src/blob/main.js')
  // Azurite ignores its flag for this. After 5 s it would close a connection under a busy test.
  const constants = pathToFileURL(join(dirname(main), 'utils/constants.js')).href
  const patient = `import all from '${constants}'; all.DEFAULT_BLOB_KEEP_ALIVE_TIMEOUT = 3600`
  const directory = newFolder('store-azurite')
  const port = await freePort()
  const child = await startChild(
    [
      ...[process.execPath, '--import', `data:text/javascript,${encodeURIComponent(patient)}`],
      ...[main, '--blobHost', '127.0.0.1', '--blobPort', String(port)],
      ...['--inMemoryPersistence', '--disableTelemetry', '--skipApiVersionCheck', '--silent'],
      ...(pem === undefined ? [] : ['--oauth', 'basic', '--cert', pem, '--key', pem]),
    ] as [string, ...string[]],
    { port, directory },
  )
  const endpoint = `${pem === undefined ? 'http' : 'https'}://127.0.0.1:${String(port)}/${ACCOUNT}`
  const environment = { AZURE_STORAGE_KEY: KEY }
  const { createContainer } = await import('./azure-container.ts')
  await createContainer({ endpoint, account: ACCOUNT, key: KEY, container: 'container' })
  return {
    url: `az://${ACCOUNT}/container?endpoint=${endpoint}`,
    environment,
    wrongEnvironment: { AZURE_STORAGE_KEY: Buffer.from('another').toString('base64') },
    stop: async () => {
      await child.stop()
      fs.rmSync(directory, { recursive: true, force: true })
    },
  }
}
