// Read plans: where the archived records of a range lie, with URLs that read the bucket without
// credentials, so that terabytes go to whoever computes with them and none of them through here.
// Each part can be parsed and verified by itself. A long plan goes on where `next`, the body of the
// request for the rest, says.
import type { Context } from 'hono'
import { hex } from '../../src/base/bytes.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import { BLOCK_BYTES } from '../../src/tier/manifest/block-table.ts'
import type { SegmentEntry } from '../../src/tier/manifest/entry.ts'
import type { Archive } from '../bucket/archive.ts'
import { checkDraws, checkMay } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { JsonReader } from '../json/json-reader.ts'
import { jsonText } from '../json/json-text.ts'
import { ProblemError, badRequest } from '../problems.ts'
import { PARTITION_MAX, parseTime, parseWhole } from '../query.ts'
import type { Topics } from '../topics.ts'
import { parseAsked, settle } from './range.ts'

/** A body that asks for a plan has no more bytes. */
const BODY_BYTES_MAX = 4096
/** Parts of one answer. */
const PARTS_MAX = 64
/** MiB of the bucket that one answer tells of, unless a single segment has more. */
const BLOCKS_MAX = 8192
const TTL_SECONDS = 3600
/** Seven days: no store signs for longer. */
const TTL_SECONDS_MAX = 604_800

const MEMBERS = ['topic', 'partition', 'from', 'to', 'fromOffset', 'toOffset', 'ttlSeconds']

/** What one object has of a range. */
interface Part {
  readonly entry: SegmentEntry
  /** Offsets of it that belong to the range. */
  readonly fromOffset: number
  readonly toOffset: number
  /** Its blocks `[first, end)` hold them. */
  readonly first: number
  readonly end: number
  /** Positions of the whole batches that do, in the object. */
  readonly batchesFrom: number
  readonly batchesTo: number
}

/** Answers with a plan. */
export async function answerPlan(
  deps: GatewayDeps,
  topics: Topics,
  context: Context,
): Promise<Response> {
  const { compression, clock, archive } = deps
  const body = await readBody(context, { compression, bodyBytesMax: BODY_BYTES_MAX })
  const told = textsOf(body)
  const name = told.get('topic') ?? ''
  checkMay(context, 'read', name)
  checkDraws(context, 'URLs of the bucket')
  const ttlSeconds = parseWhole(told.get('ttlSeconds') ?? String(TTL_SECONDS)) ?? 0
  if (ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX) {
    throw badRequest(`'ttlSeconds' is a whole number from 1 to ${TTL_SECONDS_MAX}.`)
  }
  const partition = parseWhole(told.get('partition') ?? '')
  if (partition === null || partition > PARTITION_MAX) {
    throw badRequest("'partition' is a whole number from 0 on: a plan is of one.")
  }
  const asked = parseAsked((member) => told.get(member))
  if (archive?.signs !== true) throw noUrls(archive !== undefined)
  const topic = await topics.having(partition, await topics.find(name))
  const of = { topicId: topic.info.id, partition }
  const range = await settle(sourceOf(archive, of), { topic: name, partition }, asked)
  const { parts, next } = await partsOf(archive, of, range)
  const wantedMs = clock.wallMs() + ttlSeconds * 1000
  const urls = await Promise.all(
    parts.map(({ entry }) => archive.urlOf(of, entry, ttlSeconds * 1000)),
  )
  const { from: fromOffset, to: toOffset, isCut } = range
  const answer = {
    ...{ topic: name, partition, fromOffset, toOffset, isCut },
    expiresAt: Math.min(wantedMs, ...urls.map((url) => endOf(url) ?? wantedMs)),
    parts: parts.map((part, index) => ({ url: urls[index], ...tellPart(part) })),
    next:
      next < toOffset ? { topic: name, partition, fromOffset: next, toOffset, ttlSeconds } : null,
  }
  return context.json(answer, 200, { 'cache-control': 'no-store' })
}

/**
 * When a signed URL ends, in ms since 1970; null where it does not say. Stores sign for less than
 * was asked for where their credentials end before: with a session, or with a key that was lent.
 */
export function endOf(url: string): number | null {
  const query = new URL(url).searchParams
  for (const provider of ['X-Amz', 'X-Goog']) {
    const time = query.get(`${provider}-Date`)
    const iso = time?.replace(/^(....)(..)(..T..)(..)(..Z)$/, '$1-$2-$3:$4:$5') ?? ''
    const begunMs = parseTime(iso)
    if (begunMs !== null) return begunMs + Number(query.get(`${provider}-Expires`)) * 1000
  }
  return parseTime(query.get('se') ?? '')
}

/** The members of the body as text. */
function textsOf(body: Uint8Array): ReadonlyMap<string, string> {
  const texts = new Map<string, string>()
  const reader = new JsonReader(jsonText(body))
  reader.object((member, at) => {
    if (!MEMBERS.includes(member)) throw reader.problem(`A plan has only ${MEMBERS.join(', ')}`, at)
    texts.set(member, reader.kind() === 'string' ? reader.string() : String(reader.number()))
  })
  reader.finish()
  return texts
}

const sourceOf = (archive: Archive, of: ArchiveIdentity): Parameters<typeof settle>[0] => ({
  bounds: async () => ({ ...(await archive.bounds(of)), isArchiveEnd: true }),
  offsetAt: async (_, timeMs) => (await archive.offsetAt(of, timeMs)) ?? Infinity,
})

/** The objects that hold a range, as many as one answer takes, and the offset behind them. */
async function partsOf(
  archive: Archive,
  of: ArchiveIdentity,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<{ readonly parts: readonly Part[]; readonly next: number }> {
  const parts: Part[] = []
  let at = from
  for (let blocks = 0; at < to && parts.length < PARTS_MAX;) {
    const entry = await archive.segmentAt(of, at)
    if (entry === null) break
    const part = entry.dataLength === 0 ? null : partOf(entry, at, Math.min(to, entry.end))
    if (part !== null) {
      blocks += part.end - part.first
      if (parts.length > 0 && blocks > BLOCKS_MAX) break
      parts.push(part)
    }
    at = entry.end
  }
  return { parts, next: at }
}

function partOf(entry: SegmentEntry, fromOffset: number, toOffset: number): Part {
  const { blocks, dataLength, objectBase } = entry
  const first = blocks.floor(fromOffset - objectBase)
  const batchesTo = blocks.startBehind(blocks.floor(toOffset - 1 - objectBase), dataLength)
  return {
    ...{ entry, fromOffset, toOffset, first, end: Math.ceil(batchesTo / BLOCK_BYTES) },
    ...{ batchesFrom: blocks.startAt(first), batchesTo },
  }
}

function tellPart({ entry, first, end, batchesFrom, batchesTo, ...offsets }: Part): object {
  const from = first * BLOCK_BYTES
  const to = Math.min(end * BLOCK_BYTES, entry.dataLength)
  const hashes = Array.from({ length: end - first }, (_, i) => hex(entry.blocks.hashAt(first + i)))
  return {
    ...{ range: `bytes=${from}-${to - 1}`, bytes: to - from, ...offsets },
    ...{ batchesFrom: batchesFrom - from, batchesTo: batchesTo - from, sha256: hashes },
  }
}

const noUrls = (hasStore: boolean): ProblemError =>
  new ProblemError({
    status: 501,
    type: 'no-signed-urls',
    title: 'No URLs of the bucket here',
    detail: hasStore
      ? 'The store of this gateway cannot sign URLs: give it the bucket as s3://, gs:// or az:// ' +
        'with a key that can, or read by GET /v1/archive/{topic}.'
      : 'This gateway has no store: ask one that was started with --store, or read by ' +
        'GET /v1/archive/{topic}.',
  })
