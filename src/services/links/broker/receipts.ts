// The receipts of HTTP transactions, as a source reads them and as a target stores them. Each
// cluster has its own topic for them, so a link copies them singly (steward/receipt-copier.ts).
//
// A moment has the ends of that topic. The source holds its commits meanwhile, so a receipt's
// commit marker lies below these ends if and only if the moment has its transaction.
import { hex } from '../../../base/bytes.ts'
import { partitionKey } from '../../../base/partition-key.ts'
import { KiB, MiB } from '../../../base/units.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { Capture } from '../../restore/broker/moments/capture.ts'
import { followsRetries } from '../../../cluster/links/retries.ts'
import { HTTP_TRANSACTIONS_TOPIC } from '../../../cluster/topic-name.ts'
import { markerOf } from '../../../log/state/marker.ts'
import * as header from '../../../record/header.ts'
import { readBatch } from '../../../record/reader.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import { receiptOf, type KeyedReceipt } from '../../transactions/broker/http/receipts.ts'
import { batchesOf } from '../core/batches.ts'
import { refused } from '../core/requests.ts'
import type { Moment, ReceiptsRequest } from '../ports/source.ts'
import type { LinkDeps } from './context.ts'
import { leaderOf, read } from './copy/log.ts'
import { later, type Tasks } from './tasks.ts'

/** A page ends after this many bytes of receipts. Its copy must fit in one batch. */
const PAGE_BYTES = 128 * KiB

/** The place from which the receipts of a partition are read on. */
export type Cursor = Pick<ReceiptsRequest, 'stable' | 'end'>

/** Some receipts, their size in the log, and the cursor after them. */
export interface Page extends Cursor {
  readonly receipts: readonly KeyedReceipt[]
  readonly bytes: number
  /** The link's `Moment.rights`, if they hide a part of the receipts. */
  readonly withheld?: string
}

/** How far a link has copied its source's receipts. */
export interface Copied {
  readonly linkId: number
  readonly topicId: string
  /** By partition. */
  readonly cursors: readonly Cursor[]
  /** The source's topics whose receipts were left out, because the link did not copy them. */
  readonly skipped: readonly string[]
  /** All values of `Page.withheld`. */
  readonly withheld?: readonly string[]
}

/** Both sides. Each works for the whole cluster. */
export interface ReceiptTasks {
  /** Returns the next page, with the ranges in those topics that the principal may read. */
  read(request: ReceiptsRequest, access: Rights): Promise<Page>
  /** Stores the receipts of one page. */
  adopt(receipts: readonly KeyedReceipt[]): Promise<void>
}

/** Returns `Moment.receipts`. */
export function receiptEnds(deps: LinkDeps, { reports }: Capture): Moment['receipts'] {
  const image = deps.member.image()
  const topic = image.topicByName(HTTP_TRANSACTIONS_TOPIC)
  if (topic === undefined) return { topicId: '', ends: [] }
  const ends = Array.from({ length: topic.partitions.size }, (_, index) => {
    const report = reports.get(partitionKey(topic.id, index))
    return report && report.epoch === topic.partitions.get(index)?.leaderEpoch ? report.end : -1
  })
  const follows = followsRetries(image, deps.settings.broker.finalizesFeatures)
  return follows && !ends.includes(-1) ? { topicId: topic.id, ends } : undefined
}

const mayRead = (access: Rights, topic: string): boolean =>
  access.allows(Operation.READ, ResourceType.TOPIC, topic)

/** Returns `Moment.rights`. */
export function rightsOf({ member, ports }: LinkDeps, access: Rights): string {
  const readable = member
    .image()
    .topicNames()
    .filter((topic) => mayRead(access, topic))
  return hex(ports.crypto.sha256(new TextEncoder().encode(readable.join())))
}

/** Serves the tasks on this broker. */
export function serveReceipts(deps: LinkDeps, tasks: Tasks): ReceiptTasks {
  const readPages = tasks.define('read receipts', (requests: ReceiptsRequest[]) =>
    Promise.all(requests.map((request) => readPage(deps, request))),
  )
  const adopt = tasks.define('adopt receipts', async (all: (KeyedReceipt & Target)[]) => {
    const service = await deps.transactor.service()
    for (const [partition, own] of Map.groupBy(all, (one) => one.partition))
      await service.runnerOf(partition).adopt(own)
    return []
  })
  return {
    async read(request, access) {
      if (deps.member.image().topicById(request.topicId)?.name !== HTTP_TRANSACTIONS_TOPIC)
        throw refused('topicId must be the id of the topic with the receipts')
      const [page] = (await tasks.atLeaders([request], readPages)) as [Page]
      const isShown = ({ topic }: { readonly topic: string }): boolean => mayRead(access, topic)
      if (page.receipts.every(({ ranges }) => ranges.every(isShown))) return page
      const receipts = page.receipts.flatMap((receipt) => {
        const ranges = receipt.ranges.filter(isShown)
        return ranges.length === 0 && receipt.ranges.length > 0 ? [] : { ...receipt, ranges }
      })
      return { ...page, receipts, withheld: rightsOf(deps, access) }
    },
    async adopt(receipts) {
      if (receipts.length === 0) return
      const targetOf = await (await deps.transactor.service()).locator()
      await tasks.atLeaders(
        receipts.map((one) => ({ ...one, ...targetOf(one) })),
        adopt,
      )
    },
  }
}

const utf8 = new TextDecoder()

/** A read_committed read would stop at a transaction that was open at the moment. */
async function readPage(deps: LinkDeps, request: ReceiptsRequest): Promise<Page> {
  const leader = await leaderOf(deps, request)
  const source = { ...deps.ports, decompressedMax: MiB }
  /** The batch of each open transaction, oldest first. */
  const open = new Map<number, Uint8Array>()
  const receipts: KeyedReceipt[] = []
  let [at, bytes] = [Math.max(request.stable, leader.offsets.logStart), 0]
  const isDone = (): boolean => at >= request.to || bytes >= PAGE_BYTES
  const take = (batch: Uint8Array): void => {
    bytes += batch.length
    for (const { key, value } of readBatch(batch, 0, source)) {
      const receipt = key && value && receiptOf(deps.member.image(), utf8.decode(value))
      if (key && receipt) receipts.push({ ...receipt, key: utf8.decode(key) })
    }
  }
  while (!isDone()) {
    const found = await read(leader, at, PAGE_BYTES)
    if (found.end <= at) throw later(`${leader.topic}-${leader.index} has no offset ${at}`)
    for (const batch of batchesOf(found.bytes)) {
      const [base, producerId] = [header.baseOffset(batch, 0), header.producerId(batch, 0)]
      if (isDone()) break
      at = Math.min(header.nextOffset(batch, 0), request.to)
      if (base >= request.to) break
      if (header.isControl(batch, 0)) {
        const written = open.get(producerId)
        open.delete(producerId)
        if (written && base >= request.end && markerOf(batch, 0, batch.length)?.commit)
          take(written)
      } else if (header.isTransactional(batch, 0)) open.set(producerId, batch)
      else if (base >= request.end) take(batch)
    }
  }
  const [oldest] = open.values()
  const end = Math.min(at, request.to)
  return { receipts, bytes, end, stable: oldest ? header.baseOffset(oldest, 0) : end }
}
