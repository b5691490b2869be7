// Lists and deletes any number of objects, split into requests of a size that stores accept.
import type { ListedObject, ObjectStore } from '../../ports/object-store.ts'

const KEYS_PER_REQUEST = 1_000

/** Yields every object under `prefix` in key order. */
export async function* listAll(
  store: ObjectStore,
  prefix: string,
): AsyncGenerator<ListedObject, void, undefined> {
  let cursor: string | null = null
  do {
    const from: { cursor?: string } = cursor === null ? {} : { cursor }
    const page = await store.list({ prefix, limit: KEYS_PER_REQUEST, ...from })
    yield* page.objects
    cursor = page.next
  } while (cursor !== null)
}

/** Deletes `keys`, one request at a time. */
export async function deleteKeys(store: ObjectStore, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += KEYS_PER_REQUEST)
    await store.delete(keys.slice(at, at + KEYS_PER_REQUEST))
}

/** Deletes every object under `prefix`. Returns the number of objects listed. */
export async function deletePrefix(store: ObjectStore, prefix: string): Promise<number> {
  const keys: string[] = []
  let count = 0
  for await (const { key } of listAll(store, prefix)) {
    keys.push(key)
    count++
    if (keys.length === KEYS_PER_REQUEST) await store.delete(keys.splice(0))
  }
  if (keys.length > 0) await store.delete(keys)
  return count
}
