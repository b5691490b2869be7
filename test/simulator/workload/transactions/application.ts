// An application that runs series of transactions over several partitions. With a group it consumes
// the first partition and commits its position in each transaction. Most transactions commit. The
// others meet one of the mishaps in ENDINGS.
import { must } from '../../../../src/base/assert.ts'
import { asError } from '../../../../src/base/errors.ts'
import { Violation } from '../../../support/violation.ts'
import { isRetriable } from '../../client.ts'
import { pick, sample } from '../../plan.ts'
import { CommittedReader } from './reader.ts'
import { type Batch, type Group, type Identity, Session, isRefusal } from './session.ts'
import { type Surroundings, type Target, sleep } from './surroundings.ts'

/** How transactions end, in thousandths. The rest commit. */
const ENDINGS = {
  abort: 120,
  /** A batch is still on its way during the abort. */
  'late batch': 30,
  /** The commit is still on its way when the producer gives up and aborts (KAFKA-17754). */
  'late commit': 30,
  /** The producer bumps its epoch instead of ending the transaction. */
  bump: 15,
  /** The process dies, and its successor has the same transactional id. */
  crash: 15,
  /** The process stalls before its commit, and a successor starts. */
  zombie: 20,
  /** The process dies, and its transactional id never returns. */
  abandon: 3,
  /** The commit races with the timeout. */
  overdue: 3,
}
type Ending = keyof typeof ENDINGS | 'commit'

/** The events that a long run must have counted. */
export const TRANSACTION_EVENTS: readonly string[] = [
  ...Object.keys(ENDINGS).map((ending) => `transaction: ${ending}`),
  'commit in version 1',
  'commit in version 2',
  'offset in a transaction',
  'late request',
  'epoch overflow',
  'committed read from a follower',
]

const SERIES_MAX = 24
const PARTITIONS_MAX = 3
const TOMBSTONE_SHARE = 0.2
/** The keys in use change after this many operations, so that the last value of each must stay. */
const OPERATIONS_PER_KEY_SET = 200
const KEYS_PER_SET = 12

/** One application, with the sessions that succeed each other. */
export class Application {
  readonly #stage: Surroundings
  readonly #name: string
  readonly #group: Group | null
  #names = 0
  #session: Session
  /** The consumer of a session whose last transaction has committed. Others must ask the group. */
  readonly #consumers = new WeakMap<Session, CommittedReader>()

  constructor(stage: Surroundings, name: string, group: Group | null) {
    this.#stage = stage
    this.#name = name
    this.#group = group
    this.#session = this.#newSession()
  }

  /** Runs until a transaction commits at the end of the run. */
  async run(): Promise<void> {
    const stage = this.#stage
    while (!stage.isEnding()) {
      for (let left = stage.prng.between(1, SERIES_MAX); left > 0 && !stage.isEnding(); left--)
        await this.#attempt(this.#session, this.#drawEnding())
      await stage.think()
    }
    while (!(await this.#attempt(this.#session, 'commit'))) await stage.backOff(0)
    this.#session.router.client.disconnect()
  }

  #drawEnding(): Ending {
    let draw = this.#stage.prng.below(1000)
    const found = Object.entries(ENDINGS).find(([, share]) => (draw -= share) < 0)
    return (found?.[0] ?? 'commit') as Ending
  }

  /** Runs one transaction. Returns whether it went as planned. */
  async #attempt(session: Session, ending: Ending): Promise<boolean> {
    const stage = this.#stage
    if (session.needsInit && !(await succeeds(session.init()))) {
      if (session === this.#session) this.#restart(session.identity)
      return false
    }
    const transaction = this.#newName('t')
    const beganAtMs = stage.clock.monotonicMs()
    try {
      const consumer = await this.#consume(session, transaction)
      const isWritten = await this.#write(session, transaction, consumer)
      stage.count('transaction')
      if (isWritten) await this.#end(session, transaction, ending)
      else await session.end(transaction, false)
      if (isWritten && ending === 'commit' && consumer !== null)
        this.#consumers.set(session, consumer)
      return isWritten
    } catch (error) {
      const ageMs = stage.clock.monotonicMs() - beganAtMs
      const hasCause =
        session.identity.isContested || stage.hasClockJumps || ageMs > 0.9 * session.timeoutMs
      if (error instanceof Violation) throw error
      if (!isRefusal(error) || !hasCause) {
        const text = `INV-80: ${transaction} of ${session.name} got ${asError(error).message}`
        throw new Violation(`${text} after ${ageMs} ms`, { cause: error })
      }
      stage.count('refused transaction')
      session.needsInit = true
      return false
    }
  }

  async #consume(session: Session, transaction: string): Promise<CommittedReader | null> {
    if (this.#group === null) return null
    const source = must(this.#stage.targets[0], 'A stage has a partition')
    let consumer = this.#consumers.get(session)
    this.#consumers.delete(session)
    if (consumer === undefined || this.#stage.prng.chance(0.2)) {
      consumer = new CommittedReader(this.#stage, source, session.name, session.router)
      consumer.seek(Math.max(0, await consumer.stableOffset(this.#group)))
    }
    await consumer.poll({ transaction, maxBytes: 2000 })
    return consumer
  }

  /** Returns false if it has given up on a batch. */
  async #write(
    session: Session,
    transaction: string,
    consumer: CommittedReader | null,
  ): Promise<boolean> {
    const { prng, targets } = this.#stage
    const chosen = sample(prng, targets, prng.between(1, PARTITIONS_MAX))
    const failuresMax = pick(prng, [0, 2, Infinity, Infinity])
    await session.add(chosen)
    const results = await Promise.all(
      chosen.map((target) => {
        const batches = Array.from({ length: pick(prng, [1, 1, 1, 2, 3]) }, () =>
          this.#newBatch(session, transaction, target),
        )
        return session.produce(target, batches, failuresMax).then(() => null, asError)
      }),
    )
    const errors = results.filter((error) => error !== null)
    const fatal =
      errors.find((error) => !isRetriable(error) && !isRefusal(error)) ?? errors.find(isRefusal)
    if (fatal !== undefined) throw fatal
    if (errors.length > 0) {
      session.needsInit ||= session.version === 1
      return false
    }
    if (consumer === null || this.#group === null) return true
    const source = must(targets[0], 'A stage has a partition')
    await session.commitOffset(transaction, this.#group, source, consumer.position)
    this.#stage.count('offset in a transaction')
    return true
  }

  async #end(session: Session, transaction: string, ending: Ending): Promise<void> {
    const stage = this.#stage
    const { prng } = stage
    stage.count(`transaction: ${ending}`)
    switch (ending) {
      case 'commit':
        await session.end(transaction, true)
        stage.count(`commit in version ${session.version}`)
        return
      case 'abort':
        return session.end(transaction, false)
      case 'late batch': {
        const target = pick(prng, stage.targets)
        await session.add([target])
        session.produceLate(target, this.#newBatch(session, transaction, target))
        return session.end(transaction, false)
      }
      case 'late commit':
        if (session.version === 2) session.commitLate(transaction)
        if (!(await succeeds(session.end(transaction, false)))) session.needsInit = true
        return
      case 'bump':
        session.needsInit = true
        return
      case 'crash':
        this.#restart(session.identity)
        return
      case 'abandon':
        this.#restart()
        return
      case 'zombie':
        session.identity.isContested = true
        this.#session = this.#newSession(session.identity)
        stage.spawn(`zombie ${session.name}`, this.#haunt(session, transaction))
        return
      case 'overdue':
        await sleep(stage, session.timeoutMs * (0.9 + 0.3 * prng.float()))
        return session.end(transaction, true)
    }
  }

  /** Commits before, during or after the start of the successor, and then tries to go on. */
  async #haunt(session: Session, transaction: string): Promise<void> {
    const stage = this.#stage
    await sleep(stage, stage.prng.float() * stage.requestMs * pick(stage.prng, [1, 10, 50]))
    if (!(await succeeds(session.end(transaction, true)))) session.needsInit = true
    await this.#attempt(session, 'commit')
    session.router.client.disconnect()
  }

  #restart(identity?: Identity): void {
    this.#session.router.client.disconnect()
    this.#session = this.#newSession(identity)
  }

  #newSession(
    identity: Identity = { key: this.#newName('id'), keyType: 1, isContested: false },
  ): Session {
    return new Session(this.#stage, identity, this.#newName('p'))
  }

  #newName(kind: string): string {
    return `${this.#name}.${kind}${this.#names++}`
  }

  #newBatch({ name }: Session, transaction: string, target: Target): Batch {
    const { prng, history, valueBytes } = this.#stage
    const { storage, hasTombstones } = target.topic.plan
    return Array.from({ length: prng.between(1, 3) }, () => {
      const count = history.operations.length
      const value = `v${count}`
      const key = `x${Math.floor(count / OPERATIONS_PER_KEY_SET)}.${prng.below(KEYS_PER_SET)}`
      const isTombstone = hasTombstones === true && prng.chance(TOMBSTONE_SHARE)
      const send = history.invoke(name, target.name, {
        kind: 'send',
        value,
        transaction,
        ...(storage === 'compacted' && { key }),
        ...(isTombstone && { isTombstone }),
      })
      return { key, value: value.padEnd(prng.below(valueBytes)), isTombstone, send }
    })
  }
}

/** Returns false after a refusal. */
async function succeeds(request: Promise<void>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (isRefusal(error)) return false
    throw error
  }
}
