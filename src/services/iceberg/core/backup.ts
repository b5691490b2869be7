// Copies the current snapshot of a topic's tables to another bucket, for `tier mirror`. The objects
// keep their keys, so a further run copies only the new ones. They also keep the source's URLs, so
// the head says that it is a copy: no catalog serves it, and a writer makes its own table of it.
import { OperatingError } from '../../../base/errors.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import { deleteKeys } from '../../../tier/bucket/bulk-operations.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import { kindOf } from '../../../tier/kinds.ts'
import { sizesIn, type StorePair } from '../../../tier/secondary/copy-objects.ts'
import type { Metadata } from './format/metadata.ts'
import { TABLES, damaged, decodeHead, encodeHead, icebergHeadKey, readCommitted } from './head.ts'
import { keyOfPath } from './reader.ts'
import { Table } from './table.ts'

/** Each holds a whole file in memory. */
const COPIES_MAX = 2

/**
 * Replaces an earlier copy, or removes it if the topic `isOff`. Throws `corrupt` for damage, and
 * `fenced` if a broker has written the target's table.
 */
export async function backUpTables(
  { from, to, crypto }: StorePair & { readonly crypto: Crypto },
  topicId: string,
  isOff: boolean,
): Promise<void> {
  const [prefix, headKey] = [icebergPrefix(topicId), icebergHeadKey(topicId)]
  const [found, before] = [await readCommitted(from, topicId, TABLES), await to.get(headKey)]
  const isCopy = before !== null && decodeHead(headKey, before.bytes).isCopy === true
  if (found === null && !(isOff && isCopy)) return
  const taken = (): OperatingError =>
    new OperatingError('fenced', `The target keeps its own Iceberg table under ${prefix}`)
  if (before !== null && !isCopy) throw taken()
  const present = await sizesIn(to, prefix)
  if (found === null) return deleteKeys(to, [...present.keys()])
  // Decoding has checked the objects that have no checksum here.
  const wanted = new Map<string, number | null>()
  for (const { key, crc32c } of Object.values(found.head.tables)) wanted.set(key, crc32c)
  for (const text of found.texts) {
    const table = await Table.load({ store: from, topicId }, JSON.parse(text) as Metadata)
    const current = table.metadata.snapshots.at(-1)
    for (const path of current ? await table.pathsOf(current) : [])
      wanted.set(keyOfPath(topicId, path), null)
    for (const { path, origin } of table.files) wanted.set(keyOfPath(topicId, path), origin.crc32c)
  }
  const lost: string[] = []
  await forEachConcurrent(wanted, COPIES_MAX, async ([key, sum]) => {
    if (present.has(key)) return
    const bytes = (await from.get(key))?.bytes
    if (bytes === undefined || (sum !== null && crypto.crc32c(bytes) !== sum)) lost.push(key)
    else await to.put(key, bytes)
  })
  // Without any head, a broker would begin an empty table and sweep the sound files.
  if (lost.length === 0 || before === null) {
    const { staged: _, ...head } = found.head
    const condition = before
      ? { kind: 'match' as const, token: before.token }
      : { kind: 'absent' as const }
    const { outcome } = await to.put(headKey, encodeHead({ ...head, isCopy: true }), { condition })
    if (outcome !== 'ok') throw taken()
  }
  if (lost[0] !== undefined) throw damaged(lost[0])
  const isSpare = (key: string): boolean =>
    key !== headKey && !wanted.has(key) && kindOf(key) === 'iceberg'
  await deleteKeys(to, [...present.keys()].filter(isSpare))
}
