// An idle timeout for a broker's streaming response. A broker that hangs after its headers would
// leave the client waiting forever. Failed health checks or the timeout abort the stream, so the
// client reconnects and reaches another broker. Both run only while a read is pending, so a slow
// client cannot trigger them.
import { OperatingError } from '../../src/base/errors.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'

/**
 * Longer than any silence of a healthy broker. A tail sends a heartbeat every 15 s, an idle Durable
 * Streams read ends after 55 s, and an export retries for 60 s.
 */
const IDLE_TIMEOUT_MS = 75_000

/** Wraps `body` in a stream that fails with `retry` after the idle timeout or a hang. */
export function withIdleTimeout(
  body: ReadableStream<Uint8Array>,
  clock: Pick<Clock, 'after'>,
  watch: (onHang: () => void) => Cancel,
): ReadableStream<Uint8Array> {
  const reader = body.getReader()
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const timeout = Promise.withResolvers<never>()
    const abort = (): void => {
      const error = new OperatingError('retry', 'The broker has stopped sending: try again later')
      timeout.reject(error)
      void reader.cancel(error).catch(() => undefined)
    }
    const cancels = [clock.after(IDLE_TIMEOUT_MS, abort), watch(abort)]
    try {
      const { done, value } = await Promise.race([reader.read(), timeout.promise])
      if (done) controller.close()
      else controller.enqueue(value)
    } finally {
      for (const cancel of cancels) cancel()
    }
  }
  const source = { pull, cancel: (reason: unknown) => reader.cancel(reason) }
  return new ReadableStream<Uint8Array>(source, { highWaterMark: 0 })
}
