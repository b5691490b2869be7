// Producers of HTTP, through a gateway that falls back on the intake. A 200 or 202 puts the record
// into the log exactly once, and the brokers reject nothing that the gateway has accepted.
import { pick } from '../../plan.ts'
import { report, untilSound } from '../../restore/drill.ts'
import { PARTITIONS } from '../../restore/layout.ts'
import type { Write } from '../book.ts'
import { GATEWAY, safeMsOf, type Feature, type Fixture } from '../fixture.ts'

const NAME = 'inbox'
/** The topic's limit on a batch. */
export const BYTES_MAX = 4000
const FUTURE_MS = 30 * 86_400_000

/** Waits until the brokers have drained the intake. Throws if they have rejected a write. */
export async function drained({ site, cluster }: Fixture): Promise<void> {
  const { bucket } = cluster
  await untilSound(site, () => Promise.resolve(bucket.keys('intake/').map((key) => `${key} waits`)))
  const rejected = bucket.keys('rejected/').map((key) => `Rejected write: ${key}`)
  report(rejected, JSON.stringify(cluster.logged('intake request rejected')[0]))
}

/** Starts the feature. */
export async function intake(world: Fixture): Promise<Feature> {
  const { prng, site } = world
  const isTiered = await world.create(`topics/${NAME}`, { 'max.message.bytes': `${BYTES_MAX}` })
  world.topics.push({ name: NAME, isTiered })
  const book = world.book(NAME)
  const http = world.http(GATEWAY)
  /** That feature may switch the topic to LogAppendTime, which allows any timestamp. */
  const isTimeChecked = !world.plan.features.includes('settings')
  /** Returns whether the response is final. */
  const send = async (
    write: Write,
    record: object,
    isKeyed: boolean,
    isFirst: boolean,
  ): Promise<boolean> => {
    const query = prng.chance(0.2) ? '?mode=intake' : ''
    const headers = {
      'content-type': 'application/json',
      ...(isKeyed && { 'idempotency-key': write.ids.join() }),
    }
    const init = { method: 'POST', headers, body: JSON.stringify(record) }
    const { status } = await http(`/v1/topics/${NAME}/records${query}`, init)
    // The drain keeps whatever the intake has accepted, so only the gateway can refuse this time.
    if ('timestamp' in record && isTimeChecked) write.fate = 'refused'
    else if (status === 200 || status === 202) book.promise(write)
    if (status === 202) world.count('record in the intake')
    const isRefused = [400, 413, 422].includes(status)
    // An earlier attempt may yet arrive, and meet other settings.
    if (isRefused && isFirst) write.fate = 'refused'
    return isRefused || status === 200 || status === 202
  }
  const step = async (): Promise<void> => {
    const write = book.begin()
    const record = {
      key: write.ids.join(),
      partition: pick(prng, PARTITIONS),
      value: 'x'.repeat(prng.below(world.does('breaks limits', 0.1) ? 2 * BYTES_MAX : 500)),
      ...(world.does('breaks limits', 0.05) && { timestamp: site.wallMs() + FUTURE_MS }),
    }
    const isKeyed = prng.chance(0.7)
    for (let attempt = 0; attempt < (isKeyed ? 3 : 1); attempt++) {
      if (await send(write, record, isKeyed, attempt === 0)) break
    }
  }
  const check = async (): Promise<void> => {
    await drained(world)
    const keys = (await world.read(NAME, http)).map(({ key }) => key)
    report([...book.problems(keys)], 'Found in the records of the gateway.')
    world.count('checked gateway records', keys.length)
  }
  return {
    steps: [step, step],
    check,
    restored(disaster) {
      book.excuse(safeMsOf(isTiered, disaster), disaster.lostMs)
      return check()
    },
  }
}
