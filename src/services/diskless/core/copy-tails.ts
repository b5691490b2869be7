// Gives the target of `tier mirror` the order objects and packs of its source. A pack needs no
// order object for that: the disks of a stopped cluster may hold its only placeholders.
//
// Brokers may write to the target too. Copied order objects therefore have a suffix, and a pack
// goes only once the source has shown that no partition needs its era. After a restore, the target
// may have records that the source never had. Those are set aside first (stranded.ts).
import { isDamage } from '../../../base/errors.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { nextOffset } from '../../../record/header.ts'
import { deleteKeys, listAll } from '../../../tier/bucket/bulk-operations.ts'
import { PACKS_PREFIX, headKey, type ArchiveIdentity } from '../../../tier/keys.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import { sizesIn, type StorePair } from '../../../tier/secondary/copy-objects.ts'
import { isLoss } from './expand.ts'
import { allOrders, batchesIn, decodeOrder, listOrders, packsIn, savedKey } from './order.ts'
import type { OrderName, Piece } from './order.ts'
import { eraInKey, isWholePack, packKey, packsPrefix } from './pack.ts'
import { saveStranded, type Heir } from './stranded.ts'

interface Stores extends StorePair {
  readonly crypto: Crypto
  readonly warn?: (text: string) => void
}

/** A life of the cluster, and an era below which its packs are archived. */
export interface Collected {
  readonly restores: number
  readonly floor: number
}

const SUFFIX = '.copy'
const COPIES_MAX = 8

/**
 * Call it before the archives are copied, which then have all that the source collects meanwhile.
 * Call the result afterwards, to delete the copies that the archives replace.
 */
export async function copyTails(
  stores: Stores,
  onFault: (message: string) => void,
  current: Collected,
): Promise<() => Promise<void>> {
  const { crypto, from, to } = stores
  const earlier = await saveEarlierLives(stores, onFault, current.restores)
  const spare = new Map<string, OrderName>()
  for await (const one of listOrders(to)) if (one.key.endsWith(SUFFIX)) spare.set(one.key, one)
  const present = new Set((await sizesIn(to, PACKS_PREFIX)).keys())
  const lost = new Set<string>()
  const copyPacks = (keys: Iterable<string>): Promise<void> =>
    forEachConcurrent(new Set(keys), COPIES_MAX, async (key) => {
      if (present.has(key) || lost.has(key)) return
      const bytes = (await from.get(key))?.bytes
      if (bytes !== undefined && isWholePack(crypto, bytes)) {
        await to.put(key, bytes)
        present.add(key)
      } else lost.add(key)
    })
  for await (const { key, restores } of listOrders(from)) {
    const copyKey = key.endsWith(SUFFIX) ? key : key + SUFFIX
    const isCopied = spare.delete(copyKey)
    // A copied one is read again, because an earlier run may have missed one of its packs.
    const found = await from.get(key)
    if (found === null) continue
    const faults: string[] = []
    const pieces = decodeOrder(crypto, found.bytes, () => faults.push(`${key} is damaged`))
    const packs = new Set(Array.from(packsIn(pieces), (pack) => packKey(restores, pack)))
    await copyPacks(packs)
    const open = [...packs].some((pack) => lost.has(pack)) ? await unarchived(stores, pieces) : []
    for (const pack of new Set(Array.from(packsIn(open), (one) => packKey(restores, one))))
      if (lost.has(pack)) faults.push(`${pack} is missing or damaged`)
    if (faults.length > 0 && (await from.head(key)) === null) continue
    if (!isCopied && pieces.length > 0) await to.put(copyKey, found.bytes)
    for (const fault of faults) onFault(`Cannot copy all records of ${key}: ${fault}`)
  }
  const rest = await sizesIn(from, packsPrefix(current.restores))
  const unordered = [...rest.keys()].filter((key) => !lost.has(key) && eraInKey(key) !== null)
  await copyPacks(unordered)
  for (const key of unordered)
    if (lost.has(key) && (await from.head(key)) !== null) onFault(`${key} is damaged`)
  for (const [key, { restores }] of spare) if (earlier.get(restores) === false) spare.delete(key)
  return async () => {
    await deleteCopies(to, spare, current, rest)
    for (const life of earlier.keys())
      if ((await listOrders(to, life).next()).done === true) await to.delete([savedKey(life)])
  }
}

/** Returns, for each earlier life with order objects, whether the target's may be deleted. */
async function saveEarlierLives(
  { crypto, from, to, warn = () => undefined }: Stores,
  onFault: (message: string) => void,
  current: number,
): Promise<Map<number, boolean>> {
  const lives = new Map<number, boolean>()
  const orders = current === 0 ? [] : [...(await allOrders(from)), ...(await allOrders(to))]
  for (const { restores } of orders) if (restores < current) lives.set(restores, false)
  const heirOf = async ({ topicId, partition }: ArchiveIdentity): Promise<Heir> => {
    const identity = { topicId, partition }
    const found = await from.get(headKey(identity))
    const head = found && readHead(crypto, headKey(identity), identity, found.bytes)
    return {
      ...identity,
      topicName: head?.topicName ?? topicId,
      rewinds: [],
      isKept: head !== null,
    }
  }
  for (const restores of lives.keys()) {
    try {
      const sources = { crypto, store: to, stores: [from, to], heirOf, restores, warn }
      lives.set(restores, await saveStranded(sources))
    } catch (error) {
      if (!isLoss(error)) throw error
      onFault(`Cannot set aside the records of an earlier life: ${error.message}`)
    }
  }
  return lives
}

/** The batches that the source's archives lack. A new copy's order may name collected packs. */
async function unarchived({ crypto, from }: Stores, pieces: readonly Piece[]): Promise<Piece[]> {
  const open: Piece[] = []
  for (const piece of pieces) {
    const key = headKey(piece)
    const head = await from.get(key)
    let end = 0
    try {
      if (head !== null) end = archiveEnd(readHead(crypto, key, piece, head.bytes))
    } catch (error) {
      if (!isDamage(error)) throw error
    }
    for (const stored of batchesIn(piece.stored))
      if (nextOffset(stored, 0) > end) open.push({ ...piece, stored })
  }
  return open
}

/**
 * The source deletes an order object only when no partition needs the packs of its era. It may
 * still keep some of them for another history, and so does the copy.
 */
async function deleteCopies(
  to: ObjectStore,
  spare: ReadonlyMap<string, OrderName>,
  current: Collected,
  kept: ReadonlyMap<string, unknown>,
): Promise<void> {
  await deleteKeys(to, [...spare.keys()])
  const floors = new Map([[current.restores, current.floor]])
  for (const { restores, era } of spare.values())
    floors.set(restores, Math.max(era + 1, floors.get(restores) ?? 0))
  for (const [restores, collected] of floors) {
    const oldest = await listOrders(to, restores).next()
    const floor = Math.min(collected, oldest.done === true ? Infinity : oldest.value.era)
    const keys: string[] = []
    for await (const { key } of listAll(to, packsPrefix(restores)))
      if ((eraInKey(key) ?? floor) < floor && !kept.has(key)) keys.push(key)
    await deleteKeys(to, keys)
  }
}
