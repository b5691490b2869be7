import { X509Certificate } from 'node:crypto'
import { afterEach, expect, test, vi } from 'vitest'
import { ensureKeys, needSecret } from '../../infra/operator/cluster/keys.ts'
import { STRATALOG } from '../../infra/operator/cluster/spec.ts'
import { Kube, secretText, type Settings } from '../../infra/operator/kube.ts'
import { MemoryApi } from './memory-api.ts'

vi.setConfig({ testTimeout: 120_000 })
vi.spyOn(console, 'log').mockReturnValue()
afterEach(() => vi.useRealTimers())

function stage() {
  const api = new MemoryApi()
  const kube = new Kube(api, 'own')
  const context = { kube, settings: { clusterDomain: 'test' } as Settings, demandLead: () => null }
  const cluster = { ...STRATALOG, metadata: { name: 'log', uid: 'u' } }
  const ensure = (isNew: boolean, spec = {}) =>
    ensureKeys(context, { ...cluster, spec: { store: '', ...spec } }, isNew)
  const read = async (name: string, key: string) =>
    secretText(await needSecret(kube, `log-${name}`), key)
  return { api, ensure, read }
}

test('the three Secrets fit together, at whichever request their creation was killed', async () => {
  for (let limit = 4; limit < 14; limit++) {
    const { api, ensure, read } = stage()
    let calls = 0
    api.around = () => ++calls === limit && Promise.reject(new Error('killed'))
    await expect(ensure(true)).rejects.toThrow('killed')
    await ensure(true)
    const ca = await read('broker', 'ca.crt')
    expect([await read('admin', 'ca.crt'), await read('authority', 'broker-ca.crt')]).toEqual([
      ca,
      ca,
    ])
  }
})

test('an existing cluster never gets new keys', async () => {
  const { api, ensure } = stage()
  await expect(ensure(false)).rejects.toThrow('create or restore it')
  expect(api.writes).toBe(0)
})

test('a certificate is renewed once when it is due, has expired, or meets the end of its CA', async () => {
  const { ensure } = stage()
  const startMs = Date.now()
  let last = await ensure(true)
  for (const [day, isDue] of [
    [300, false],
    [310, true],
    [900, true],
    [3640, true],
  ] as const) {
    vi.useFakeTimers({ toFake: ['Date'], now: startMs + day * 86_400_000 })
    const next = await ensure(false)
    expect([next.expires > last.expires, next.checksum !== last.checksum]).toEqual([isDue, isDue])
    expect((last = await ensure(false))).toEqual(next)
  }
})

test.each(['Kafka-{id}.example.com', '192.0.2.1'])(
  'the external host %s is added once',
  async (host) => {
    const { ensure, read } = stage()
    await ensure(true)
    expect(await ensure(false, { external: { host } })).toEqual(
      await ensure(false, { external: { host } }),
    )
    const { subjectAltName } = new X509Certificate(await read('broker', 'broker.pem'))
    expect(subjectAltName).toContain(host.toLowerCase().replace('{id}', '3'))
  },
)

test('the certificate covers the short names of the Services', async () => {
  const { ensure, read } = stage()
  await ensure(true)
  const leaf = new X509Certificate(await read('broker', 'broker.pem'))
  const hosts = ['log', 'log.own', 'log.own.svc', 'log-2.log.own.svc', 'log-gateway.own']
  expect(hosts.filter((host) => !leaf.checkHost(host))).toEqual([])
})
