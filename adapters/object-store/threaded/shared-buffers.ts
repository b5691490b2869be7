// Passes bytes between threads. A SharedArrayBuffer is posted once and then referenced by id. V8
// counts every repost as newly allocated memory, which causes constant full garbage collections.
// Bytes in ordinary buffers are copied.

/** A byte range of a shared buffer. */
export interface SharedRange {
  readonly piece: number
  readonly from: number
  readonly length: number
  /** The buffer itself on first use, null afterwards. */
  readonly buffer: SharedArrayBuffer | null
}

/** Bytes in a message: a copy or a reference to shared memory. */
export type MessageBytes = Uint8Array | SharedRange

/** Whether the bytes are backed by a SharedArrayBuffer. */
export const isShared = ({ buffer }: Uint8Array): boolean => buffer instanceof SharedArrayBuffer

/** Assigns ids to the shared buffers that this thread sends. */
export class SentBuffers {
  readonly #ids = new WeakMap<SharedArrayBuffer, number>()
  readonly #finalizer: FinalizationRegistry<number>
  #next = 0

  /** `onCollected` runs when a buffer is garbage collected, so the peer can release it too. */
  constructor(onCollected: (piece: number) => void) {
    this.#finalizer = new FinalizationRegistry(onCollected)
  }

  /** Encodes bytes for a message. Copies an unshared view to avoid cloning its whole buffer. */
  encode(bytes: Uint8Array): MessageBytes {
    const { buffer, byteOffset: from, length } = bytes
    if (!(buffer instanceof SharedArrayBuffer)) {
      return length === buffer.byteLength ? bytes : new Uint8Array(bytes)
    }
    const known = this.#ids.get(buffer)
    if (known !== undefined) return { piece: known, from, length, buffer: null }
    const piece = this.#next++
    this.#ids.set(buffer, piece)
    this.#finalizer.register(buffer, piece)
    return { piece, from, length, buffer }
  }
}

/** The shared buffers that this thread has received, by id. */
export class ReceivedBuffers {
  readonly #buffers = new Map<number, SharedArrayBuffer>()

  /** Resolves bytes from a message without copying them. */
  decode(encoded: MessageBytes): Uint8Array {
    if (encoded instanceof Uint8Array) return encoded
    const { piece, from, length, buffer } = encoded
    if (buffer !== null) this.#buffers.set(piece, buffer)
    const known = this.#buffers.get(piece)
    if (known === undefined) throw new Error('A shared buffer was referenced before it was sent')
    return new Uint8Array(known, from, length)
  }

  forget(piece: number): void {
    this.#buffers.delete(piece)
  }
}
