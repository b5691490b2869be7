// The terminal interface of the commands: stdout and stderr with backpressure, stdin, and a stop
// signal. Commands use only this interface, so tests can replace the terminal.
import { addAbortSignal, Readable } from 'node:stream'
import { OperatingError, UsageError } from '../base/errors.ts'

/** An output stream. The caller may reuse `data` once `write` resolves. */
export interface Sink {
  write(data: string | Uint8Array): Promise<void>
  readonly isTerminal: boolean
}

/** The standard streams and the stop signal of one CLI run. */
export interface Io {
  readonly out: Sink
  readonly err: Sink
  /** Chunks of standard input. The reader owns each chunk. */
  readonly input: AsyncIterable<Uint8Array>
  /** Aborted by the first SIGINT or SIGTERM. A second signal exits immediately. */
  readonly stopped: AbortSignal
  /** For a command whose work or verdict comes after its output. */
  readonly failOnClosedPipe?: () => void
}

/** A command has printed its result, and the result is negative. The CLI exits with 3. */
export class CheckFailedError extends Error {}

/** The part of a Node stream that a sink needs. */
interface Writable {
  write(data: string | Uint8Array, done: (error?: Error | null) => void): unknown
  readonly isTTY?: boolean
}

/** Wraps a process stream as a sink. */
function streamSink(stream: Writable): Sink {
  return {
    isTerminal: stream.isTTY === true,
    write: (data) =>
      new Promise((resolve, reject) => {
        stream.write(data, (error) => {
          if (error) reject(error)
          else resolve()
        })
      }),
  }
}

/** Returns the streams and signals of this process. A closed pipe (`| head`) exits with code 0. */
export function processIo(): Io {
  const stopped = new AbortController()
  const onSignal = (): void => {
    if (stopped.signal.aborted) process.exit(130)
    stopped.abort()
  }
  process.on('SIGINT', onSignal)
  process.on('SIGTERM', onSignal)
  let pipeCode = 0
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      process.exit(error.code === 'EPIPE' ? pipeCode : 1)
    })
  }
  return {
    out: streamSink(process.stdout),
    err: streamSink(process.stderr),
    input: process.stdin,
    stopped: stopped.signal,
    failOnClosedPipe: () => void (pipeCode = 1),
  }
}

/** Throws unless the user types yes. `consequence` is a sentence without its full stop. */
export async function confirm(io: Io, consequence: string): Promise<void> {
  if (!io.err.isTerminal) throw new UsageError(`${consequence}, so nothing was changed; add --yes`)
  await io.err.write(`${consequence}. Type yes to go on: `)
  if (io.input instanceof Readable) addAbortSignal(io.stopped, io.input)
  let answer = ''
  for await (const chunk of io.input) {
    answer += Buffer.from(chunk).toString()
    if (answer.includes('\n')) break
  }
  io.stopped.throwIfAborted()
  if (answer.trim() !== 'yes') throw new OperatingError('refused', 'Nothing was changed')
}
