// Runs an asynchronous task over a collection with bounded concurrency.
import { assert } from '../base/assert.ts'

/**
 * Starts `task` for each item in order, with at most `concurrency` tasks in flight. After a failure
 * it starts no more tasks, waits for those in flight, and throws the first error.
 */
export async function forEachConcurrent<T>(
  items: Iterable<T>,
  concurrency: number,
  task: (item: T) => Promise<void>,
): Promise<void> {
  assert(concurrency > 0, 'At least one task runs at a time')
  const iterator = items[Symbol.iterator]()
  const failures: unknown[] = []
  const worker = async (): Promise<void> => {
    for (;;) {
      if (failures.length > 0) return
      const next = iterator.next()
      if (next.done === true) return
      await task(next.value).catch((error: unknown) => failures.push(error))
    }
  }
  await Promise.all(Array.from({ length: concurrency }, worker))
  if (failures.length > 0) throw failures[0]
}
