// Reads a small document from a `file:` or HTTP URL, within limits of size and time. It does not
// follow redirects. Errors never quote the URL, which may contain a secret.
import { readFile, stat } from 'node:fs/promises'
import { concatBytes } from '../base/bytes.ts'
import { OperatingError } from '../base/errors.ts'
import { MiB } from '../base/units.ts'

const BYTES_MAX = MiB
const TIMEOUT_MS = 5000

const failure = (reason: string): OperatingError =>
  new OperatingError('retry', `Cannot read the URL: ${reason}`)

/** Returns the document as text. Throws `retry`. */
export async function readUrl(url: string, signal: AbortSignal): Promise<string> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS)
  try {
    const parsed = new URL(url)
    const reading =
      parsed.protocol === 'file:'
        ? fromFile(parsed)
        : download(parsed, AbortSignal.any([signal, timeout]))
    return new TextDecoder().decode(await reading)
  } catch (error) {
    if (error instanceof OperatingError) throw error
    if (timeout.aborted) throw failure(`no response within ${TIMEOUT_MS} ms`)
    const { code, cause } = error as { code?: unknown; cause?: { code?: unknown } }
    throw failure([cause?.code, code].find((text) => typeof text === 'string') ?? 'request failed')
  }
}

async function fromFile(url: URL): Promise<Uint8Array> {
  const stats = await stat(url)
  if (stats.isFile() && stats.size <= BYTES_MAX) return readFile(url)
  throw failure('it must be a regular file of at most 1 MiB')
}

async function download(url: URL, signal: AbortSignal): Promise<Uint8Array> {
  const { status, body } = await fetch(url, { signal, redirect: 'manual' })
  if (status !== 200 || body === null) {
    await body?.cancel()
    throw failure(`HTTP status ${status}`)
  }
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > BYTES_MAX) throw failure('the response exceeds 1 MiB')
    chunks.push(chunk)
  }
  return concatBytes(chunks)
}
