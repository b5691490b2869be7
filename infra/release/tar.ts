// Writes a ustar archive (POSIX.1-1988) whose bytes depend only on its entries. Order, owner, time
// and modes are fixed. The system's tar is not used, because GNU tar and macOS's tar differ.

/** A file or a symbolic link. The path is relative and uses `/`. */
export type Entry =
  | { readonly path: string; readonly bytes: Uint8Array; readonly executable?: boolean }
  | { readonly path: string; readonly target: string }

const BLOCK_BYTES = 512
const NAME_BYTES_MAX = 100
const PREFIX_BYTES_MAX = 155
/** 2000-01-01. GNU tar warns about a time of zero. */
const MODIFIED_SECONDS = 946_684_800

/** Yields the archive in pieces. It adds an entry for every parent folder. */
export function* tar(entries: readonly Entry[]): Generator<Uint8Array> {
  const folders = new Set<string>()
  for (const entry of entries.toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
    for (const slash of entry.path.matchAll(/\//g)) {
      const folder = entry.path.slice(0, slash.index)
      if (!folders.has(folder)) yield header(folder, { type: '5', mode: 0o755 })
      folders.add(folder)
    }
    if ('target' in entry) {
      yield header(entry.path, { type: '2', mode: 0o777, target: entry.target })
      continue
    }
    const size = entry.bytes.length
    const mode = entry.executable === true ? 0o755 : 0o644
    const padding = new Uint8Array(-size & (BLOCK_BYTES - 1))
    yield Buffer.concat([header(entry.path, { type: '0', mode, size }), entry.bytes, padding])
  }
  yield new Uint8Array(2 * BLOCK_BYTES)
}

interface Fields {
  readonly type: string
  readonly mode: number
  readonly size?: number
  readonly target?: string
}

function header(path: string, { type, mode, size = 0, target = '' }: Fields): Uint8Array {
  const block = Buffer.alloc(BLOCK_BYTES)
  const octal = (value: number, digits: number): string => value.toString(8).padStart(digits, '0')
  const { prefix, name } = split(path)
  block.set(name, 0)
  block.write(octal(mode, 7), 100)
  block.write(octal(0, 7), 108) // owner
  block.write(octal(0, 7), 116) // group
  block.write(octal(size, 11), 124)
  block.write(octal(MODIFIED_SECONDS, 11), 136)
  block.write(' '.repeat(8), 148) // the checksum counts itself as spaces
  block.write(type + target, 156)
  block.write('ustar\u000000', 257)
  block.set(prefix, 345)
  const checksum = block.reduce((sum, byte) => sum + byte, 0)
  block.write(`${octal(checksum, 6)}\0`, 148)
  return block
}

/** Divides a long path at a slash, to fit the two fields of a header. */
function split(path: string): { prefix: Uint8Array; name: Uint8Array } {
  const bytes = Buffer.from(path)
  if (bytes.length <= NAME_BYTES_MAX) return { prefix: new Uint8Array(0), name: bytes }
  const slash = bytes.indexOf('/', bytes.length - NAME_BYTES_MAX - 1)
  if (slash < 0 || slash > PREFIX_BYTES_MAX) {
    throw new Error(`Cannot archive ${path}: the path is too long`)
  }
  return { prefix: bytes.subarray(0, slash), name: bytes.subarray(slash + 1) }
}
