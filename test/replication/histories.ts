// The parts that the random histories of damage share: idempotent producers that remember the
// offsets of their batches, and the ways to end a broker.
import type { Prng } from '../../src/base/prng.ts'
import type { Machine } from '../simulator/machine.ts'
import { pick } from '../simulator/plan.ts'
import { encodeBatch } from '../simulator/records.ts'
import type { Scenario } from './scenario.ts'

/** A broker recognizes the retries of this many batches of each producer. */
const WINDOW = 5

/** An acknowledged batch of one record. */
export interface Sent {
  readonly producerId: number
  readonly baseSequence: number
  readonly key: string
  readonly value: string
  readonly offset: number
}

/** Idempotent producers. Each sends one batch at a time. */
export class Senders {
  /** The timestamp of all batches, so that a retry has the same bytes. */
  readonly createdMs: number
  readonly #it: Scenario
  readonly #sent = new Map<number, Sent[]>()

  constructor(it: Scenario) {
    this.#it = it
    this.createdMs = it.cluster.clock.wallMs()
  }

  /** The batches whose retries must be recognized. */
  get recent(): Sent[] {
    return [...this.#sent.values()].flatMap((batches) => batches.slice(-WINDOW))
  }

  /** Sends the next batch of a producer. */
  async write(producerId: number, key: string): Promise<Sent> {
    const batches = this.#sent.get(producerId) ?? []
    this.#sent.set(producerId, batches)
    const batch = { producerId, baseSequence: batches.length, key, value: 'v' }
    const sent = { ...batch, offset: await this.send(batch) }
    batches.push(sent)
    return sent
  }

  /** Sends a batch, perhaps again, and returns the offset in the response. */
  send({ producerId, baseSequence, key, value }: Omit<Sent, 'offset'>): Promise<number> {
    const producer = { producerId, producerEpoch: 0, baseSequence }
    const batch = encodeBatch([{ key, value }], this.createdMs, producer)
    return this.#it.cluster.client.produce(this.#it.topic, batch)
  }
}

/** Stops a broker, kills it or cuts its power. */
export const endAnyhow = (random: Prng, machine: Machine): Promise<void> =>
  Promise.resolve(machine[pick(random, ['stop', 'kill', 'powerCut'] as const)]())
