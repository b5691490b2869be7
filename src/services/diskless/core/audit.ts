// Audits the records of diskless topics that are not archived yet. A restore needs an order object
// for each offset beyond the archive, and the pack to which each placeholder points.
//
// Heads are read after the order objects. A broker collects only what a head has, so a race with
// it can fake a fault but hide none. An audit that finds faults therefore runs a second time.
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Rewind } from '../../../log/truncation/rewind.ts'
import * as header from '../../../record/header.ts'
import { isPlaceholder, pointerOf, type Pointer } from '../../../record/placeholder.ts'
import { listOrders, readOrder, type Piece } from './order.ts'
import { holdsSpan, packKey } from './pack.ts'
import { holesIn, stitch } from './stitch.ts'
import { ORDER_PREFIX, headKey, type ArchiveIdentity } from '../../../tier/keys.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import { auditHead } from '../../../tier/audit/audit-head.ts'
import type { AuditFinding, AuditOptions, AuditPorts } from '../../../tier/audit/audit-partition.ts'

/** A partition as the snapshot shows it. */
export interface TailOwner {
  /** Such as `clicks-0`. */
  readonly name: string
  readonly rewinds: readonly Rewind[]
  /** Whether another store may hold its archive, so that this one needs no head. */
  readonly mayHaveMoved: boolean
}

/** Options of `auditTails`. */
export interface TailOptions extends Pick<AuditOptions, 'depth'> {
  /** The life of the snapshot. A restore has archived the tails of earlier ones. */
  readonly restores: number
  /** Returns null for a partition to leave out. */
  ownerOf(identity: ArchiveIdentity): TailOwner | null
}

/** The result of `auditTails`. */
export interface AuditedTails {
  readonly findings: AuditFinding[]
  packs: number
  records: number
}

/** A batch whose records are in a pack. */
interface Use {
  readonly key: string
  readonly name: string
  readonly batch: Uint8Array
  readonly pointer: Pointer
}

const READS_MAX = 8

/** Audits all tails in a store. */
export async function auditTails(ports: AuditPorts, options: TailOptions): Promise<AuditedTails> {
  const first = await audit(ports, options)
  return first.findings.length === 0 ? first : audit(ports, options)
}

async function audit(ports: AuditPorts, options: TailOptions): Promise<AuditedTails> {
  const result: AuditedTails = { findings: [], packs: 0, records: 0 }
  const pieces: (Piece & { readonly restores: number })[] = []
  const orders = []
  for await (const one of listOrders(ports.store))
    if (one.restores >= options.restores) orders.push(one)
  await forEachConcurrent(orders, READS_MAX, async ({ key, restores }) => {
    const onDamage = (text: string): void => {
      result.findings.push({ fault: 'mismatched', key, text })
    }
    for (const piece of await readOrder(ports, key, onDamage)) pieces.push({ ...piece, restores })
  })
  const uses: Use[] = []
  await forEachConcurrent(Map.groupBy(pieces, headKey).values(), READS_MAX, async (all) => {
    const newest = all.reduce((a, b) => (b.restores > a.restores ? b : a))
    const owner = options.ownerOf(newest)
    const head = owner && (await auditHead(ports, newest))
    if (owner === null || (head !== null && 'fault' in head)) return
    const { name, rewinds, mayHaveMoved } = owner
    const own = all.filter(({ restores }) => restores === newest.restores)
    const archived = head === null ? 0 : archiveEnd(head)
    const end = own.reduce((most, { logStart }) => Math.max(most, logStart), archived)
    const batches = stitch({ end, epoch: null, rewinds }, own)
    for (const hole of head !== null || !mayHaveMoved ? holesIn(end, batches) : []) {
      const text = `no order object has offsets ${hole.from} to ${hole.to - 1} of ${name}`
      result.findings.push({ fault: 'missing', key: ORDER_PREFIX, text })
    }
    for (const batch of batches) {
      if (!header.isControl(batch, 0)) result.records += header.recordCount(batch, 0)
      const pointer = isPlaceholder(batch, 0) ? pointerOf(batch, 0) : null
      if (pointer) uses.push({ key: packKey(newest.restores, pointer), name, batch, pointer })
    }
  })
  const byPack = Map.groupBy(uses, ({ key }) => key)
  await forEachConcurrent(byPack, READS_MAX, async ([key, own]) => {
    result.findings.push(...(await auditPack(ports, key, own, options)))
  })
  result.findings.sort((a, b) => (a.key + a.text < b.key + b.text ? -1 : 1))
  return { ...result, packs: byPack.size }
}

/** Returns one finding for each partition that has lost records in a pack. */
async function auditPack(
  { store, crypto }: AuditPorts,
  key: string,
  uses: readonly Use[],
  { depth }: TailOptions,
): Promise<AuditFinding[]> {
  const found = await (depth === 'bytes' ? store.get(key) : store.head(key))
  const isLost = ({ pointer }: Use): boolean => {
    const [from, to] = [pointer.position, pointer.position + pointer.length]
    if (found === null || !('bytes' in found)) return (found?.size ?? 0) < to
    const span = { ...pointer, from, to, pointers: [pointer] }
    return !holdsSpan(crypto, span, found.bytes.subarray(from, to))
  }
  const lost = Map.groupBy(uses.filter(isLost), ({ name }) => name)
  return Array.from(lost, ([name, own]) => {
    const first = Math.min(...own.map(({ batch }) => header.baseOffset(batch, 0)))
    const last = Math.max(...own.map(({ batch }) => header.lastOffset(batch, 0)))
    const text = `${name} needs it for offsets ${first} to ${last}`
    return { fault: found === null ? 'missing' : 'mismatched', key, text }
  })
}
