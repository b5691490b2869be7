// Keeps the claims in a compacted topic, so every machine that applies the same files sees them.
// The key of a record is the JSON of owner, type and name. Its value is the JSON of the claim.
// The topic also has the marks of lock.ts.
import { z } from 'zod'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { LEDGER_TOPIC } from '../../cluster/topic-name.ts'
import { createCompression } from '../../platform/compression.ts'
import { createCrypto } from '../../platform/crypto.ts'
import type { Client } from '../client/client.ts'
import { fetchRecords } from '../client/records/fetcher.ts'
import { resolvePosition } from '../client/records/offsets.ts'
import { Producer } from '../client/records/producer.ts'
import { check, leaderCode, retrying } from '../client/retry.ts'
import { createTopic } from '../client/admin/topics.ts'
import { METHODS, TYPES, type Claim } from './model.ts'

const SETTINGS = Object.entries({
  'cleanup.policy': 'compact',
  'segment.bytes': String(4 * 1024 * 1024),
  'ack.after': 'fsync',
})
const CLAIM = z.object({
  type: z.enum(TYPES),
  name: z.string(),
  owner: z.string(),
  parent: z.string(),
  isOwn: z.boolean(),
  id: z.string().optional(),
  fingerprint: z.string().optional(),
  method: z.enum(METHODS).optional(),
  isProvided: z.boolean().optional(),
  cluster: z.string().optional(),
  namespace: z.string().optional(),
})
const tools = { compression: createCompression(), crypto: createCrypto() }
const topic = LEDGER_TOPIC

/** Starts the key of a run that changes the cluster. */
export const RUN_PREFIX = 'run '

/** The contents of the topic below the offset `end`. */
export interface Ledger {
  readonly claims: readonly Claim[]
  /** The keys of the runs that have not ended. */
  readonly runs: readonly string[]
  readonly end: number
}

/** A record. Null deletes its key. */
export type Entry = readonly [key: string, value: string | null]
/** Writes entries durably, and returns the offset of the last. */
export type Append = (entries: readonly Entry[]) => Promise<number>

const claimKey = ({ owner, type, name }: Claim): string => JSON.stringify([owner, type, name])
const claimText = (claim?: Claim): string | null =>
  claim === undefined ? null : JSON.stringify(claim, Object.keys(CLAIM.shape))

/** A record that this version cannot read claims nothing. */
function claimOf(value: Uint8Array): Claim | undefined {
  try {
    return CLAIM.parse(JSON.parse(Buffer.from(value).toString()))
  } catch {
    return undefined
  }
}

/** Returns the offset of the next record. */
export const endOfLedger = (client: Client): Promise<number> =>
  resolvePosition(client, { topic, partition: 0 }, { kind: 'end' })

/** Reads the whole topic. */
export async function readLedger(client: Client): Promise<Ledger> {
  const [found] = (await client.metadata([topic])).topics
  if (found?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return { claims: [], runs: [], end: 0 }
  const start = await resolvePosition(client, { topic, partition: 0 }, { kind: 'start' })
  const end = await endOfLedger(client)
  const range = { topic, starts: new Map([[0, start]]), ends: new Map([[0, end]]) }
  const entries = new Map<string, Claim | undefined>()
  for await (const part of fetchRecords(client, tools, { ...range, isolation: 'uncommitted' })) {
    for (const { key, value } of part.records) {
      const name = Buffer.from(key ?? []).toString()
      if (value === null) entries.delete(name)
      else entries.set(name, claimOf(value))
    }
  }
  client.stopped.throwIfAborted()
  const runs = [...entries.keys()].filter((key) => key.startsWith(RUN_PREFIX))
  return { claims: [...entries.values()].filter((claim) => claim !== undefined), runs, end }
}

async function ensureTopic(client: Client): Promise<void> {
  const code = async (): Promise<number> =>
    (await client.metadata([topic])).topics[0]?.errorCode ?? ErrorCode.NONE
  if ((await code()) !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return
  try {
    await createTopic(client, { name: topic, partitions: 1, settings: SETTINGS })
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.TOPIC_ALREADY_EXISTS) throw error
  }
  await retrying(client.stopped, async () => check(leaderCode(await code()), `Cannot use ${topic}`))
}

/** Returns the entries that turn the claims `before` into `after`. */
export function entriesBetween(before: readonly Claim[], after: readonly Claim[]): Entry[] {
  const old = new Map(before.map((claim) => [claimKey(claim), claim]))
  const next = new Map(after.map((claim) => [claimKey(claim), claim]))
  // New claims come first, so an item that moves between owners always has one.
  return [...new Set([...next.keys(), ...old.keys()])]
    .map((key): Entry => [key, claimText(next.get(key))])
    .filter(([key, text]) => text !== claimText(old.get(key)))
}

/** Creates the topic if it is missing, and returns a writer. */
export async function openLedger(client: Client): Promise<Append> {
  await ensureTopic(client)
  const producer = await Producer.open(client, tools, {
    topic,
    partition: 0,
    acks: -1,
    codec: 'none',
    idempotent: true,
    batchBytes: 64 * 1024,
  })
  return async (entries) => {
    for (const [key, text] of entries) {
      const value = text === null ? null : Buffer.from(text)
      await producer.append({ timestampMs: Date.now(), key: Buffer.from(key), value })
    }
    await producer.flush()
    return producer.totals[0]?.lastOffset ?? -1
  }
}
