// Named counters that survive the loss of a broker.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Declaration } from '../../src/broker/assembly/declaration.ts'
import type { KeyValue } from '../../src/coordinator/batches.ts'
import { COORDINATOR_LIMITS, type StateMachine } from '../../src/coordinator/options.ts'
import { CoordinatorRuntime } from '../../src/coordinator/runtime.ts'
import type { Writer } from '../../src/coordinator/writer.ts'

const TOPIC = '__counters'
const encode = (text: string): Uint8Array => new TextEncoder().encode(text)
const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)
const recordOf = (name: string, count: number): KeyValue => {
  return { key: encode(name), value: encode(String(count)) }
}
const unavailable = (code: number): KafkaError => new KafkaError(code, 'Cannot count here: retry')

/** The counters of one partition. */
class Counts implements StateMachine {
  readonly #counts = new Map<string, number>()
  readonly #writer: Writer

  constructor(writer: Writer) {
    this.#writer = writer
  }

  replay({ key, value }: KeyValue): void {
    if (value !== null) this.#counts.set(decode(key), Number(decode(value)))
  }

  *records(): Generator<KeyValue> {
    for (const [name, count] of this.#counts) yield recordOf(name, count)
  }

  get liveRecords(): number {
    return this.#counts.size
  }

  async increment(name: string): Promise<number> {
    if (this.#writer.isFull) throw unavailable(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    const count = (this.#counts.get(name) ?? 0) + 1
    this.#counts.set(name, count)
    this.#writer.append([recordOf(name, count)])
    const code = await this.#writer.durable()
    if (code !== ErrorCode.NONE) throw unavailable(code)
    return count
  }
}

/** The parts of the service. `increment` resolves to the new count once it is durable. */
export interface CounterParts {
  readonly increment: (name: string) => Promise<number>
}

/** The declaration. */
export const counterService: Declaration<CounterParts> = {
  topics: [{ name: TOPIC }],
  open({ ports, member, log, creator, services }) {
    const runtime = new CoordinatorRuntime(
      { ...ports, log: log.forCoordinator(TOPIC) },
      COORDINATOR_LIMITS,
      { name: 'counter', create: (writer) => new Counts(writer) },
    )
    const follow = () => runtime.follow(member.image().topicByName(TOPIC), member.peers.selfId)
    services.add({ start: follow, onMetadata: follow, close: () => runtime.close() })
    return {
      async increment(name) {
        if (member.image().topicByName(TOPIC) === undefined) creator.create([TOPIC])
        const counts = runtime.locate(name)
        if (typeof counts === 'number') throw unavailable(counts)
        return counts.increment(name)
      },
    }
  },
}
