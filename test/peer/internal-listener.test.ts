// Tests the choice of the internal address, and the cluster settings that are refused.
import { expect, test } from 'vitest'
import { loadSettings } from '../../src/config/load.ts'
import { Settings } from '../../src/config/settings.ts'

test.each([
  ['node.id=1', '127.0.0.1:9192', 0],
  ['listeners=A://127.0.0.1:9093', '127.0.0.1:9193', 0],
  ['listeners=A://127.0.0.1:0', '127.0.0.1:0', 0],
  ['listeners=A://127.0.0.1:65500', '127.0.0.1:0', 0],
  ['http.listen=localhost:9192', '127.0.0.1:0', 0],
  ['cluster.peers=1@a:7,2@b:8 cluster.key.file=k', 'a:7', 0],
  // Earlier versions started with these.
  ['internal.listen=127.0.0.1:9092', '127.0.0.1:9192', 1],
  ['internal.listen=0.0.0.0:9093 network.unauthenticated.allow=true', '127.0.0.1:9192', 1],
])('%s listens on %s with %i warnings', (flags, address, count) => {
  const { values, warnings } = loadSettings({ flags: flags.split(' ') })
  const { host, port } = new Settings(values).broker.internal.listen
  expect([`${host}:${port}`, warnings.length]).toEqual([address, count])
})

test.each([
  ['cluster.peers=1@a:7,2@b:8 network.unauthenticated.allow=true', '--cluster-key-file'],
  ['cluster.peers=1@a:7,1@b:8', 'repeats an id'],
  ['cluster.peers=1@a:7,2@a:7', 'repeats an id or an address'],
  ['cluster.peers=1@0.0.0.0:7', 'No broker can dial'],
  ['cluster.peers=1@127.0.0.1:9092', "HTTP port: correct this broker's entry in --peer"],
  ['cluster.peers=1@127.0.0.1:7 internal.listen=127.0.0.1:9092', 'HTTP port: correct --internal'],
  ['cluster.peers=1@a:7,2@b:8 node.id=3', '--peer has no entry for node id 3'],
  ['http.listen=127.0.0.1:9092', 'Kafka and HTTP share port 9092'],
  ['cluster.peers=1@a:7 cluster.join=b:8', 'either --peer'],
  ['cluster.join=b:8', 'set --internal'],
  ['cluster.join=b', 'HOST:PORT'],
  ['internal.tls.ca.file=ca', 'set internal.tls.cert.file and internal.tls.key.file'],
])('%s is refused', (flags, message) => {
  expect(() => loadSettings({ flags: flags.split(' ') })).toThrow(message)
})
