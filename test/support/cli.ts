// Runs a command line in this process with an in-memory terminal, and returns its output and exit
// code.
import { run } from '../../src/cli/program.ts'
import type { Io, Sink } from '../../src/cli/io.ts'
import type { Services } from '../../src/cli/services.ts'
import { tools } from '../cli/fake-cluster.ts'

export interface Outcome {
  readonly code: number
  readonly out: string
  readonly bytes: Uint8Array
  readonly err: string
}

export interface RunOptions {
  readonly input?: Iterable<Uint8Array | string> | AsyncIterable<Uint8Array>
  readonly services?: Services
  readonly stopped?: AbortSignal
  /** Whether standard error is a terminal. Defaults to false. */
  readonly isTerminal?: boolean
  /** Called with each write to standard output. */
  readonly onOut?: (text: string) => void
  /** Called with each write to standard error. */
  readonly onErr?: (text: string) => void
}

export async function runCli(argv: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const out: Uint8Array[] = []
  const err: Uint8Array[] = []
  const io: Io = {
    out: memorySink(out, options.onOut),
    err: { ...memorySink(err, options.onErr), isTerminal: options.isTerminal === true },
    input: chunksOf(options.input ?? []),
    stopped: options.stopped ?? new AbortController().signal,
  }
  const services = options.services ?? { recordTools: () => Promise.resolve(tools) }
  const code = await run(argv, io, services)
  const bytes = Buffer.concat(out)
  return { code, bytes, out: bytes.toString('utf8'), err: Buffer.concat(err).toString('utf8') }
}

function memorySink(chunks: Uint8Array[], onWrite?: (text: string) => void): Sink {
  return {
    isTerminal: false,
    write: (data) => {
      chunks.push(Buffer.from(data))
      onWrite?.(Buffer.from(data).toString('utf8'))
      return Promise.resolve()
    },
  }
}

async function* chunksOf(
  input: Iterable<Uint8Array | string> | AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const chunk of input) yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
}
