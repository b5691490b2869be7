// Measures the cost of an encrypted data directory. Runs alternate between a broker with a master
// key and one without, so machine noise affects both alike.
import { randomBytes } from 'node:crypto'
import { startSystem, type Row } from '../bench.ts'
import { medianFigures, type Figures } from '../report.ts'
import { produceOnce, type ProduceRow } from './produce.ts'

const LOSS_MAX = 0.15

/** Runs a row on an encrypted data directory. */
export const withEncryptedDisk = (row: ProduceRow): Row => ({
  name: `encrypted-${row.name}`,
  title: `${row.title} on an encrypted data directory`,
  async run(bench) {
    const { ackAfter } = row
    const settings = { 'encryption.key': randomBytes(32).toString('hex') }
    const plain = await startSystem(bench, 'ours', { ackAfter })
    const encrypted = await startSystem(bench, 'ours', { ackAfter, settings })
    if (!plain || !encrypted) return { figures: {}, checks: [], skipped: 'no broker' }
    const plainRuns: Figures[] = []
    const encryptedRuns: Figures[] = []
    for (let round = 0; round < bench.plan.rounds; round++) {
      plainRuns.push(await produceOnce(bench, plain, row))
      encryptedRuns.push(await produceOnce(bench, encrypted, row))
    }
    await plain.remove()
    await encrypted.remove()
    const ours = medianFigures(encryptedRuns)
    const value = ours.perSecond / medianFigures(plainRuns).perSecond
    const check = { what: 'of plaintext', bound: 'least', limit: 1 - LOSS_MAX, unit: '%' } as const
    return { figures: { ours }, checks: [{ ...check, value }] }
  },
})
