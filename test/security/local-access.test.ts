// Other users of a broker's machine must not get around its authentication.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { startBroker } from '../../src/main.ts'
import { testFolder } from '../support/scratch.ts'

const free = { host: '127.0.0.1', port: 0 }

test('A secured broker without a cluster key admits no other broker', async () => {
  const settings = { listeners: 'SASL_PLAINTEXT://127.0.0.1:0' }
  const secured = await startBroker({ memory: true, settings })
  onTestFinished(() => secured.close())
  const joining = startBroker({
    memory: true,
    settings: { 'node.id': '2', 'cluster.join': `127.0.0.1:${secured.internal.port}` },
  })
  await expect(joining.then((broker) => broker.close())).rejects.toThrow('--cluster-key-file')
})

test('Only the owner can read the metadata, which holds credentials', async () => {
  const dataDir = testFolder()
  await (await startBroker({ dataDir, kafka: free, http: free })).close()
  expect(statSync(join(dataDir, 'raft')).mode & 0o777).toBe(0o700)
})
