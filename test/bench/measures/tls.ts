// Measures the cost of TLS. Stratalog and Kafka each serve a plaintext and a TLS listener, and the
// same produce load alternates between the two.
import { setTimeout as sleep } from 'node:timers/promises'
import { Folder, HOST, issue } from '../../security/tls/support.ts'
import type { Bench, Row } from '../bench.ts'
import { startSystem } from '../bench.ts'
import { freePorts } from '../../support/ports.ts'
import type { Check, Figures } from '../report.ts'
import { medianFigures } from '../report.ts'
import type { Target } from '../targets/target.ts'
import type { ProduceRow } from './produce.ts'
import { SETTLE_MS, produceOnce, warmUp } from './produce.ts'

/** TLS may cost at most 35 % of the throughput. */
const SHARE_MIN = 0.65

interface Pair {
  readonly plain: Figures
  readonly tls: Figures
}

async function measurePair(
  bench: Bench,
  target: Target,
  port: number,
  row: ProduceRow,
): Promise<Pair> {
  const plainOnce = (): Promise<Figures> => produceOnce(bench, target, row)
  const tlsOnce = (): Promise<Figures> =>
    produceOnce(bench, { ...target, port }, { ...row, load: { ...row.load, tls: true } })
  if (target.system === 'kafka') for (const once of [plainOnce, tlsOnce]) await warmUp(bench, once)
  const plain: Figures[] = []
  const tls: Figures[] = []
  for (let round = 0; round < bench.plan.rounds; round++) {
    plain.push(await sleep(SETTLE_MS).then(plainOnce))
    tls.push(await sleep(SETTLE_MS).then(tlsOnce))
  }
  await target.remove()
  return { plain: medianFigures(plain), tls: medianFigures(tls) }
}

function checksOf(ours: Pair | null, kafka: Pair | null): Check[] {
  if (ours === null) return []
  const share = ours.tls.perSecond / ours.plain.perSecond
  const cost: Check = {
    what: 'of plaintext',
    unit: '%',
    bound: 'least',
    value: share,
    limit: SHARE_MIN,
  }
  if (kafka === null) return [cost]
  const value = ours.tls.perSecond / kafka.tls.perSecond
  const limit = ours.plain.perSecond / kafka.plain.perSecond
  return [cost, { what: "of Kafka's TLS", unit: 'x', bound: 'least', value, limit }]
}

/** Builds the TLS variant of a produce row. */
export const withTls = (row: ProduceRow): Row => ({
  name: `tls-${row.name}`,
  title: `${row.title}, TLS 1.3 with AES-128-GCM`,
  run: async (bench) => {
    if (!bench.load.hasTls) {
      return { figures: {}, checks: [], skipped: 'needs a C compiler and the OpenSSL headers' }
    }
    const { key, cert } = await issue('broker', await issue('ca', null))
    const [port = 0] = await freePorts(1)
    const folder = new Folder()
    try {
      const keystore = folder.write('broker.pem', key + cert)
      const settings = {
        listeners: `PLAINTEXT://${HOST}:0,SSL://${HOST}:${port}`,
        'ssl.keystore.location': keystore,
      }
      const pairOf = async (target: Target | null | undefined): Promise<Pair | null> =>
        target ? measurePair(bench, target, port, row) : null
      const ours = await pairOf(await startSystem(bench, 'ours', { ...row, settings }))
      const home = bench.systems.includes('kafka') ? bench.kafka : null
      const kafka = await pairOf(await home?.start(bench.plan.parent, { port, keystore }))
      const figures = { ...(ours && { ours: ours.tls }), ...(kafka && { kafka: kafka.tls }) }
      return { figures, checks: checksOf(ours, kafka) }
    } finally {
      folder.remove()
    }
  },
})
