// Keeps spare file descriptors so that the log can open files even when sockets have used up the
// limit. On EMFILE or ENFILE it closes a spare and opens the file synchronously, before a new
// socket can take the slot. Closing a file refills the reserve. If the reserve is empty, the open
// retries, since briefly opened files will soon free a descriptor.
import * as fs from 'node:fs'
import { errnoOf } from '../disk-error.ts'

/** How long an open waits for a descriptor before it fails with `retry`. */
const WAIT_MS = 10_000
const RETRY_INTERVAL_MS = 10

/** The file that spare descriptors keep open. */
const SPARE_PATH = process.platform === 'win32' ? process.execPath : '/dev/null'

const spares: number[] = []
let sparesTarget = 0
const shortageListeners = new Set<() => void>()

/**
 * Registers `relieve` to run when descriptors are exhausted. The callback should close cached
 * files. Returns a function that unregisters it.
 */
export function onShortage(relieve: () => void): () => void {
  shortageListeners.add(relieve)
  return () => void shortageListeners.delete(relieve)
}

/**
 * Reserves `count` descriptors until the returned function is called. Reservations of brokers in
 * the same process are cumulative.
 */
export function reserveDescriptors(count: number): () => void {
  sparesTarget += count
  refill()
  let isHeld = true
  return () => {
    if (!isHeld) return
    isHeld = false
    sparesTarget -= count
    while (spares.length > sparesTarget) fs.closeSync(spares.pop() as number)
  }
}

/** Whether the process or the system has no descriptor left. */
const isExhausted = (error: unknown): boolean => /^EN?M?FILE$/.test(errnoOf(error))

/** Whether `count` descriptors are free now. Another thread may take them at any time. */
export function hasFreeDescriptors(count: number): boolean {
  const taken: number[] = []
  try {
    while (taken.length < count) taken.push(fs.openSync(SPARE_PATH, 'r'))
    return true
  } catch (error) {
    return !isExhausted(error)
  } finally {
    for (const fd of taken) fs.closeSync(fd)
  }
}

/**
 * Runs `open`, which needs one descriptor. If none is free, releases a spare and runs the
 * synchronous equivalent `openSync`. Pass false for `staysOpen` if the operation closes its
 * descriptor, so that the reserve is refilled immediately.
 */
export async function withDescriptor<T>(
  open: () => Promise<T>,
  openSync: () => T,
  staysOpen = true,
): Promise<T> {
  const deadlineMs = performance.now() + WAIT_MS
  for (;;) {
    try {
      return await open()
    } catch (error) {
      if (!isExhausted(error) || performance.now() > deadlineMs) throw error
    }
    for (const relieve of shortageListeners) relieve()
    const spare = spares.pop()
    if (spare !== undefined) {
      fs.closeSync(spare)
      try {
        return openSync()
      } catch (error) {
        // If another thread took the freed descriptor, retry.
        if (!isExhausted(error)) throw error
      } finally {
        if (!staysOpen) refill()
      }
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_INTERVAL_MS))
  }
}

/** Closes `fd` and refills the reserve if it is below its target. */
export function closeDescriptor(fd: number, done: (error: Error | null) => void): void {
  if (spares.length >= sparesTarget) {
    fs.close(fd, (error) => done(error ?? null))
    return
  }
  try {
    fs.closeSync(fd)
    refill()
    done(null)
  } catch (error) {
    done(error as Error)
  }
}

function refill(): void {
  try {
    while (spares.length < sparesTarget) spares.push(fs.openSync(SPARE_PATH, 'r'))
  } catch {
    // No descriptor is free. The next `closeDescriptor` tries again.
  }
}
