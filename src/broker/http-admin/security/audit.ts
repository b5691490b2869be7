// Searches the audit topic backwards, a window of offsets at a time. One request reads a bounded
// part of the log and says where the next continues. It verifies no hashes.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { nextTurn } from '../../../base/slices.ts'
import { MiB } from '../../../base/units.ts'
import type { AuditEntry, AuditPage, AuditQuery } from '../../../ports/admin/security.ts'
import { batchLength } from '../../../record/header.ts'
import { readBatch } from '../../../record/reader.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { AUDIT_TOPIC } from '../../../security/audit/audit-event.ts'
import { isOfPrincipal, parseEntry, type Entry } from '../../../security/audit/chain.ts'
import { demand } from '../../admin/actor.ts'
import type { HttpAdminDeps, Scope } from '../call.ts'
import { containing } from './listing.ts'

const PLACE = { topic: AUDIT_TOPIC, partition: 0 }
/** The offsets that are parsed between two turns of the event loop. */
const WINDOW = 500
/** The offsets that one request searches. */
const SEARCHED_MAX = 10_000
const READ_BYTES_MAX = MiB / 2

const NO_TOPIC = 'The cluster has no audit topic. Start its brokers with audit.log.enable=true.'

type Found = Entry & { readonly offset: number }

/** Returns a page of entries. Needs Read on the audit topic. */
export async function searchAudit(scope: Scope, query: AuditQuery): Promise<AuditPage> {
  demand(scope, Operation.READ, ResourceType.TOPIC, AUDIT_TOPIC)
  const { broker } = scope
  if (broker.api.image().topicByName(AUDIT_TOPIC) === undefined)
    throw new KafkaError(ErrorCode.SECURITY_DISABLED, NO_TOPIC)
  const { start, end } = await broker.upstream.bounds(PLACE)
  const matches = containing(query.search)
  const isWanted = (one: Entry): boolean =>
    isOfPrincipal(one, query.principal ?? one.principal) &&
    one.outcome === (query.outcome ?? one.outcome) &&
    matches([one.principal, one.host, one.action, one.resource, one.detail])
  // The topic may repeat an entry after a failover.
  const byHash = new Map<string, AuditEntry>()
  let next = Math.min(query.before ?? end, end)
  const lowest = Math.max(start, next - SEARCHED_MAX)
  while (next > lowest && byHash.size < query.limit) {
    const from = Math.max(lowest, next - WINDOW)
    const window = await entriesIn(broker, { from, to: next })
    next = from
    for (const entry of window.filter(isWanted).reverse()) {
      if (byHash.set(entry.hash, shown(entry)).size < query.limit) continue
      next = entry.offset
      break
    }
    await nextTurn(broker.ports.clock)
  }
  return { entries: [...byHash.values()], next: next > start ? next : null }
}

async function entriesIn(
  { upstream, ports }: HttpAdminDeps,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<Found[]> {
  const source = { compression: ports.compression, decompressedMax: 16 * MiB }
  const found: Found[] = []
  const take = (part: Uint8Array): void => {
    for (let at = 0; at < part.length; at += batchLength(part, at)) {
      for (const { offset, value } of readBatch(part, at, source)) {
        if (offset >= to) return
        const entry = offset < from || value === null ? null : parseEntry(value)
        if (entry !== null) found.push({ ...entry, offset })
      }
    }
  }
  for (let next = from; next < to;) {
    const batches = await upstream.read(PLACE, { from: next, bytesMax: READ_BYTES_MAX, waitMs: 0 })
    try {
      batches.parts.forEach(take)
    } finally {
      batches.release()
    }
    next = batches.nextOffset > next ? batches.nextOffset : to
  }
  return found
}

function shown(entry: Found): AuditEntry {
  const { offset, timeMs, broker, principal, host, listener, mechanism } = entry
  const { action, resource, outcome, detail, count } = entry
  const client = { principal, host, listener, mechanism }
  return { offset, timeMs, broker, ...client, action, resource, outcome, detail, count }
}
