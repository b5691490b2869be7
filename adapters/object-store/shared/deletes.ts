// Bulk deletion for services that accept only one key per request.

const CONCURRENCY = 16

/** Deletes keys with bounded concurrency. Throws the first error while other workers continue. */
export async function deleteEach(
  keys: readonly string[],
  deleteKey: (key: string) => Promise<unknown>,
): Promise<void> {
  const rest = keys.values()
  const worker = async (): Promise<void> => {
    for (const key of rest) await deleteKey(key)
  }
  await Promise.all(Array.from({ length: Math.min(CONCURRENCY, keys.length) }, worker))
}
