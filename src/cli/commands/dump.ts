// `dump FILE` prints any file that a broker writes, one line per entry. It lists corrupt ranges in
// place and fails at the end if it found any. The decoders are in src/cli/dump.
import { open } from 'node:fs/promises'
import { basename } from 'node:path'
import { Command } from 'commander'
import { OperatingError, UsageError } from '../../base/errors.ts'
import { hasKeyHeader } from '../../log/encrypted/file-keys.ts'
import { isChunk } from '../../tier/encryption/chunks.ts'
import type { Io } from '../io.ts'
import type { DumpOptions, DumpRow, FileDecoder, Services } from '../services.ts'
import { reasonFor } from '../../manage/text-files.ts'

const HEAD_BYTES = 4096

interface Flags {
  readonly json?: true
  readonly verbose?: true
  readonly keyFile?: string
}

/** The `dump` command over the given decoders. */
export function dumpCommand(io: Io, decoders: NonNullable<Services['decoders']>): Command {
  return new Command('dump')
    .description('decode a broker data file, one line per entry')
    .argument('<file>', 'journal, segment, snapshot or other Stratalog file')
    .option('--json', 'print one JSON object per line')
    .option('--verbose', 'include the contents of embedded indexes and snapshots')
    .option('--key-file <path>', 'master keys, for an encrypted file')
    .action(async (file: string, flags: Flags) => {
      const { head, openPlaintext } = await inspect(file, flags.keyFile)
      const decoder = detectFormat(file, head, await decoders())
      const options = { verbose: flags.verbose === true, openPlaintext }
      const json = flags.json === true
      if (!json) await io.out.write(`${file}: ${decoder.name}\n`)
      let damages = 0
      for await (const row of decoder.dump(file, options)) {
        if (io.stopped.aborted) return
        if (row['what'] === 'damage') damages++
        await io.out.write(`${json ? JSON.stringify(row) : formatRow(row)}\n`)
      }
      if (damages === 0) return
      const places = damages === 1 ? 'one place' : `${damages} places`
      throw new OperatingError('corrupt', `${file} is damaged in ${places}`)
    })
}

/** Formats a row as `name=value` pairs. A value that is not a single word is JSON-encoded. */
function formatRow(row: DumpRow): string {
  const words = Object.entries(row).map(([name, value]) => {
    const plain = typeof value === 'object' && value !== null ? null : String(value)
    return `${name}=${plain !== null && /^[^\s"]+$/.test(plain) ? plain : JSON.stringify(value)}`
  })
  return words.join(' ')
}

/** Returns the first bytes of a file's plaintext. */
async function inspect(
  file: string,
  keyFile: string | undefined,
): Promise<{ readonly head: Uint8Array } & Pick<DumpOptions, 'openPlaintext'>> {
  const head = await readHead(file)
  if (!hasKeyHeader(head) && !isChunk(head)) return { head }
  const { decryptingOpener } = isChunk(head)
    ? await import('../dump/encrypted-object.ts')
    : await import('../dump/encrypted-file.ts')
  const openPlaintext = await decryptingOpener(file, keyFile)
  const plain = await openPlaintext()
  try {
    return { head: head.subarray(0, await plain.read(0, head, () => undefined)), openPlaintext }
  } finally {
    await plain.close()
  }
}

function detectFormat(
  file: string,
  head: Uint8Array,
  decoders: readonly FileDecoder[],
): FileDecoder {
  if (/\.db(-wal)?$/.test(file)) {
    throw new UsageError(
      `${file} is the SQLite index of a table; dump the table's segments instead`,
    )
  }
  const found = decoders.find((decoder) => decoder.matches(basename(file), head))
  if (found === undefined) {
    const names = decoders.map((decoder) => decoder.name).join(', ')
    throw new UsageError(`${file} has an unknown format; dump reads ${names}`)
  }
  return found
}

async function readHead(file: string): Promise<Uint8Array> {
  try {
    const handle = await open(file, 'r')
    try {
      const head = new Uint8Array(HEAD_BYTES)
      const { bytesRead } = await handle.read(head, 0, HEAD_BYTES, 0)
      return head.subarray(0, bytesRead)
    } finally {
      await handle.close()
    }
  } catch (cause) {
    throw new OperatingError('absent', `Cannot read ${file}: ${reasonFor(cause)}`, cause)
  }
}
