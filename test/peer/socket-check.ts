// Checks PeerNetwork on real loopback sockets, with and without TLS, and prints `ok`. It runs on
// every runtime. The argument is the folder with the certificates of sockets.test.ts.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import * as net from 'node:net'
import * as tls from 'node:tls'
import { PeerNetwork } from '../../src/peer/peer-network.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { createNetwork } from '../../src/platform/network.ts'
import { ServerCertificates } from '../../src/platform/tls/certificates.ts'
import { internalNetwork } from '../../src/platform/tls/networks.ts'
import type { Address, Network } from '../../src/ports/network.ts'
import type { TlsSource } from '../../src/ports/tls.ts'
import { ECHO, loggingTo } from './fixture.ts'

const clock = createClock()
const addresses = new Map<number, Address>()
const started: PeerNetwork[] = []
const rejections: string[] = []
const read = (file: string): string => readFileSync(`${process.argv[2]}/${file}`, 'utf8')

const certificates = new ServerCertificates(loggingTo([]), clock)
const file = (name: string): TlsSource => ({ setting: name, path: `${process.argv[2]}/${name}` })

async function secured(name: string): Promise<Network> {
  const options = {
    listener: 'internal',
    keystore: file(`${name}.crt`),
    key: file(`${name}.key`),
    clients: { truststore: file('ca.crt'), isRequired: true },
    handshakeMs: 3000,
  }
  const rejected = (_: unknown, reason: string): void => void rejections.push(reason)
  return internalNetwork(await certificates.open(options, { rejected }))
}

async function start(network: Network): Promise<PeerNetwork> {
  const peers = new PeerNetwork({
    network,
    clock,
    crypto: createCrypto(),
    telemetry: loggingTo([]),
    selfId: started.length,
    key: null,
    clusterId: () => null,
    addressOf: (id) => addresses.get(id) ?? null,
  })
  started.push(peers)
  peers.handle(ECHO, (request) => request)
  addresses.set(peers.selfId, await peers.listen({ host: '127.0.0.1', port: 0 }))
  return peers
}

async function echo(from: PeerNetwork, to: PeerNetwork, size = 1): Promise<void> {
  const bytes = new Uint8Array(size).map((_, at) => at % 251)
  const deadlineMs = clock.monotonicMs() + 20_000
  const response = await from.call(ECHO, to.selfId, { bytes }, { deadlineMs })
  assert.equal(Buffer.compare(response.bytes, bytes), 0)
}

const closed = (socket: net.Socket): Promise<unknown> =>
  new Promise((resolve) => socket.on('error', resolve).on('close', resolve).resume())

const isDeno = 'Deno' in globalThis
for (const network of [createNetwork(), ...(isDeno ? [] : [await secured('broker')])]) {
  const [one, two] = [await start(network), await start(network)]
  await echo(one, two)
  await Promise.all([3_000_000, 10, 1_000_000, 70_000, 1].map((size) => echo(one, two, size)))
  const down = new Promise((resolve) => one.onDown(resolve))
  await two.close()
  assert.equal(await down, two.selfId)
}

// The port of a closed listener is free at once.
let port = 0
for (let round = 0; round < 3; round++) {
  const listener = await createNetwork().listen({ host: '127.0.0.1', port }, () => assert.fail())
  port = listener.port
  await listener.close()
}

async function checkRejections(): Promise<void> {
  const good = await start(await secured('broker'))
  const foreign = await start(await secured('foreign'))
  const plain = await start(createNetwork())
  await assert.rejects(echo(foreign, good), /internal\.tls/)
  await assert.rejects(echo(plain, good), /internal\.tls/)
  await assert.rejects(echo(good, plain))
  await assert.rejects(echo(good, foreign), { kind: 'refused' })
  await assert.rejects(echo(good, await start(await secured('misnamed'))), { kind: 'refused' })
  assert.match(rejections.join(), /same CA/)

  // A client without a certificate never reaches the handler, and an idle one is dropped.
  const bare = await (
    await secured('broker')
  ).listen({ host: '127.0.0.1', port: 0 }, () => assert.fail())
  const address = { host: bare.host, port: bare.port }
  await closed(tls.connect({ ...address, ca: read('ca.crt') }))
  await closed(net.connect(address))
  await bare.close()
}

await (isDeno ? assert.rejects(secured('broker'), /Deno cannot verify/) : checkRejections())
await Promise.all(started.map((each) => each.close()))
certificates.close()
process.stdout.write('ok\n')
