// Reads the committed contents of a restore drill's cluster, or of its bucket, over HTTP.
import { PARTITIONS, STAGES, TOPICS, type Stage } from './layout.ts'
import { Unavailable, call, type Http } from './fixture.ts'

/** A committed record, without its padding. */
export interface Stored {
  readonly partition: number
  readonly offset: number
  readonly key: string
  /** Null in a tombstone. */
  readonly value: string | null
}

/** The records of topics, by partition and then by offset. */
export type Logs = ReadonlyMap<string, readonly Stored[]>

/** The state of a cluster whose clients are idle. */
export interface Contents {
  readonly logs: Logs
  /** The committed offsets of each stage, by partition. */
  readonly positions: Readonly<Record<Stage, readonly number[]>>
  /** The entries of the table, as its index has them. */
  readonly accounts: ReadonlyMap<string, unknown>
  /** The end offsets by `TOPIC/PARTITION`. */
  readonly ends: ReadonlyMap<string, number>
}

interface Page {
  readonly records: readonly (Pick<Stored, 'offset' | 'key'> & { value: string | object | null })[]
  readonly nextOffset: number
  readonly end: number
}

/** Reads up to `limit` records. */
export const readPage = (
  http: Http,
  topic: string,
  partition: number,
  offset: number,
  limit = 1000,
): Promise<Page> =>
  call(http, `GET topics/${topic}/partitions/${partition}/records?offset=${offset}&limit=${limit}`)

/** Returns the committed offset of a stage, or null. */
export async function readPosition(
  http: Http,
  group: Stage,
  partition: number,
): Promise<number | null> {
  const request = `GET groups/${group}/offsets?topic=${STAGES[group].input}`
  const offsets = await call<{ partition: number; offset: number }[]>(http, request)
  return offsets.find((one) => one.partition === partition)?.offset ?? null
}

/** Reads whole topics. Adds their end offsets to `ends`. */
export async function readLogs(
  http: Http,
  topics: readonly string[],
  ends = new Map<string, number>(),
  partitions = PARTITIONS,
): Promise<Logs> {
  const read = async (topic: string, partition: number): Promise<Stored[]> => {
    const path = `topics/${topic}/partitions/${partition}`
    const { start, end } = await call<{ start: number; end: number }>(http, `GET ${path}`)
    ends.set(`${topic}/${partition}`, end)
    const records: Stored[] = []
    for (let at = start; at < end;) {
      const page = await readPage(http, topic, partition, at)
      if (page.nextOffset <= at) throw new Unavailable(`A read of ${path} stays at ${at}`)
      for (const { offset, key, value } of page.records) {
        const text = typeof value === 'string' ? value.trimEnd() : value && JSON.stringify(value)
        records.push({ partition, offset, key, value: text })
      }
      at = page.nextOffset
    }
    return records
  }
  const logs = new Map<string, Stored[]>()
  for (const topic of topics) {
    logs.set(topic, (await Promise.all(partitions.map((one) => read(topic, one)))).flat())
  }
  return logs
}

/** Reads everything from the brokers. */
export async function readContents(http: Http): Promise<Contents> {
  const ends = new Map<string, number>()
  const logs = await readLogs(http, [...TOPICS, 'accounts'], ends)
  const positionsOf = (group: Stage): Promise<number[]> =>
    Promise.all(PARTITIONS.map(async (one) => (await readPosition(http, group, one)) ?? 0))
  const positions = {
    billing: await positionsOf('billing'),
    shipping: await positionsOf('shipping'),
  }
  const accounts = new Map<string, unknown>()
  for (let query: string | null = ''; query !== null;) {
    interface Scan {
      entries: { key: string; value?: unknown; text?: string }[]
      cursor?: string
    }
    const page: Scan = await call(http, `GET tables/accounts/keys?limit=1000${query}`)
    for (const { key, value, text } of page.entries) accounts.set(key, value ?? text)
    query = typeof page.cursor === 'string' ? `&cursor=${page.cursor}` : null
  }
  return { logs, positions, accounts, ends }
}
