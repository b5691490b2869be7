// Keeps the claims in a compacted topic, so every machine that applies the same files sees them.
// The key of a record is the JSON of owner, type and name. Its value is the JSON of the claim.
import { z } from 'zod'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { LEDGER_TOPIC } from '../../cluster/topic-name.ts'
import { createCompression } from '../../platform/compression.ts'
import { createCrypto } from '../../platform/crypto.ts'
import type { Client } from '../client/client.ts'
import { fetchRecords } from '../client/fetcher.ts'
import { resolvePosition } from '../client/offsets.ts'
import { Producer } from '../client/producer.ts'
import { check, leaderCode, retrying } from '../client/retry.ts'
import { createTopic } from '../client/topics.ts'
import { TYPES, type Claim } from './model.ts'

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
})
const tools = { compression: createCompression(), crypto: createCrypto() }
const topic = LEDGER_TOPIC

const claimKey = ({ owner, type, name }: Claim): string => JSON.stringify([owner, type, name])
const claimText = (claim?: Claim): string | null =>
  claim === undefined ? null : JSON.stringify(claim, Object.keys(CLAIM.shape))

/** A record that this version cannot read claims nothing. */
function claimOf(value: Uint8Array | null): Claim | undefined {
  try {
    return value === null ? undefined : CLAIM.parse(JSON.parse(Buffer.from(value).toString()))
  } catch {
    return undefined
  }
}

/** Returns all claims. */
export async function readClaims(client: Client): Promise<Claim[]> {
  const [found] = (await client.metadata([topic])).topics
  if (found?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return []
  const offsets = async (kind: 'start' | 'end'): Promise<Map<number, number>> =>
    new Map([[0, await resolvePosition(client, { topic, partition: 0 }, { kind })]])
  const range = { topic, starts: await offsets('start'), ends: await offsets('end') }
  const claims = new Map<string, Claim | undefined>()
  for await (const part of fetchRecords(client, tools, { ...range, isolation: 'uncommitted' })) {
    for (const { key, value } of part.records)
      claims.set(Buffer.from(key ?? []).toString(), claimOf(value))
  }
  client.stopped.throwIfAborted()
  return [...claims.values()].filter((claim) => claim !== undefined)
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

/** Replaces the claims `before` by `after`. It sends nothing if they are equal. */
export async function replaceClaims(
  client: Client,
  before: readonly Claim[],
  after: readonly Claim[],
): Promise<void> {
  const old = new Map(before.map((claim) => [claimKey(claim), claim]))
  const next = new Map(after.map((claim) => [claimKey(claim), claim]))
  // New claims come first, so an item that moves between files always has one.
  const keys = [...new Set([...next.keys(), ...old.keys()])].filter(
    (key) => claimText(old.get(key)) !== claimText(next.get(key)),
  )
  if (keys.length === 0) return
  await ensureTopic(client)
  const producer = await Producer.open(client, tools, {
    topic,
    partition: 0,
    acks: -1,
    codec: 'none',
    idempotent: true,
    batchBytes: 64 * 1024,
  })
  for (const key of keys) {
    const text = claimText(next.get(key))
    const value = text === null ? null : Buffer.from(text)
    await producer.append({ timestampMs: Date.now(), key: Buffer.from(key), value })
  }
  await producer.flush()
}
