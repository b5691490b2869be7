// An encrypted file of SQLite. SQLite writes whole units: the pages of a database, and the header,
// frame headers and pages of a WAL. Each unit is sealed by itself with AES-256-GCM, under a key of
// its file, and is bound to its position.
//
//   stored unit: nonce 12 · ciphertext · tag 16
//
// A busy index writes more units than random nonces allow. A nonce is therefore 8 random bytes,
// which are drawn each time the file opens, and a counter.
import { randomFillSync } from 'node:crypto'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { FormatError } from '../../base/errors.ts'
import { NONCE_BYTES, TAG_BYTES, type CipherParams } from '../../ports/cipher.ts'
import { PAGE_BYTES } from '../../services/tables/ports/sql.ts'
import { createCipher } from '../cipher.ts'

const OVERHEAD = NONCE_BYTES + TAG_BYTES
const COUNTER_AT = 8
/** The sizes of the units. See "WAL File Format" in SQLite's file format. */
const LAYOUTS = {
  database: { first: PAGE_BYTES, repeated: [PAGE_BYTES] },
  wal: { first: 32, repeated: [24, PAGE_BYTES] },
}

interface Unit {
  readonly plainAt: number
  readonly storedAt: number
  readonly size: number
}

const cipher = createCipher()
const stored = new Uint8Array(PAGE_BYTES + OVERHEAD)
const plain = new Uint8Array(PAGE_BYTES)
const position = new DataView(new ArrayBuffer(8))
const aad = new Uint8Array(position.buffer)

/** An open file. Positions and sizes are those of the plaintext. */
export class SealedFile {
  readonly #descriptor: number
  readonly #layout: (typeof LAYOUTS)['wal']
  readonly #key: Uint8Array
  readonly #nonce = new Uint8Array(NONCE_BYTES)
  readonly #counter = new DataView(this.#nonce.buffer, COUNTER_AT)

  /** Opens or creates a file. */
  constructor(file: string, kind: keyof typeof LAYOUTS, folderKey: Uint8Array) {
    this.#layout = LAYOUTS[kind]
    this.#key = cipher.derive(folderKey, new TextEncoder().encode(`file ${path.basename(file)}`))
    this.#descriptor = fs.openSync(file, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o600)
  }

  /** Omits a torn last unit. */
  size(): number {
    return this.#unitAt(fs.fstatSync(this.#descriptor).size, OVERHEAD).plainAt
  }

  /** Fills `into`, with zeros and a result of false beyond the end. Damage throws FormatError. */
  read(at: number, into: Uint8Array): boolean {
    for (let done = 0; done < into.length;) {
      const unit = this.#unitAt(at + done, 0)
      const length = unit.size + OVERHEAD
      if (fs.readSync(this.#descriptor, stored, 0, length, unit.storedAt) < length) {
        into.fill(0, done)
        return false
      }
      const params = this.#params(unit, stored.subarray(0, NONCE_BYTES))
      if (!cipher.decrypt(params, stored.subarray(NONCE_BYTES, length), plain)) {
        throw new FormatError('A page fails authentication')
      }
      const from = at + done - unit.plainAt
      const count = Math.min(unit.size - from, into.length - done)
      into.set(plain.subarray(from, from + count), done)
      done += count
    }
    return true
  }

  /** Writes exactly one unit. */
  write(at: number, bytes: Uint8Array): void {
    const unit = this.#unitAt(at, 0)
    if (unit.plainAt !== at || unit.size !== bytes.length) throw new FormatError('A write is torn')
    const count = this.#counter.getUint32(0)
    if (count === 0) randomFillSync(this.#nonce, 0, COUNTER_AT)
    this.#counter.setUint32(0, count + 1)
    stored.set(this.#nonce)
    cipher.encrypt(this.#params(unit, this.#nonce), bytes, stored.subarray(NONCE_BYTES))
    for (let done = 0, length = unit.size + OVERHEAD; done < length;) {
      done += fs.writeSync(this.#descriptor, stored, done, length - done, unit.storedAt + done)
    }
  }

  /** Rounds down to a whole unit. */
  truncate(size: number): void {
    fs.ftruncateSync(this.#descriptor, this.#unitAt(size, 0).storedAt)
  }

  close(): void {
    fs.closeSync(this.#descriptor)
  }

  #params({ plainAt }: Unit, nonce: Uint8Array): CipherParams {
    position.setFloat64(0, plainAt)
    return { key: this.#key, nonce, aad }
  }

  /** Finds the unit around a position, in a file whose units have `extra` more bytes each. */
  #unitAt(at: number, extra: number): Unit {
    const { first, repeated } = this.#layout
    if (at < first + extra) return { plainAt: 0, storedAt: 0, size: first }
    const roundBytes = repeated.reduce((sum, size) => sum + size)
    const rounds = Math.floor((at - first - extra) / (roundBytes + extra * repeated.length))
    let plainAt = first + rounds * roundBytes
    for (let index = 1 + rounds * repeated.length, i = 0; ; index++, i++) {
      const size = repeated[i] as number
      if (at < plainAt + size + (index + 1) * extra) {
        return { plainAt, storedAt: plainAt + index * OVERHEAD, size }
      }
      plainAt += size
    }
  }
}
