// Chooses the values of hostile requests. Most fields get a value that names real state, so that a
// request passes the first checks. The others get an extreme or malformed one.
import type { Prng } from '../../../src/base/prng.ts'
import { BROKER_SETTINGS } from '../../../src/config/broker-settings.ts'
import type { Setting } from '../../../src/config/setting.ts'
import { TOPIC_SETTINGS } from '../../../src/config/topic-settings.ts'
import { Field, HEADER_BYTES } from '../../../src/record/header.ts'
import { altered, build, utf8 } from '../../record/support.ts'
import { mutate } from '../mutate.ts'

/** The topics that a run creates, with their settings. */
export const TOPICS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  plain: {},
  compacted: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' },
  tiered: { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' },
}

const SAFE = Number.MAX_SAFE_INTEGER
const INTEGERS = [0, 1, 2, -1, -2, -3, 7, 127, -128, 255, 32_767, -32_768, 65_536]
  .concat([2 ** 31 - 1, 2 ** 31 - 2, -(2 ** 31), 2 ** 31, 2 ** 32, 2 ** 32 + 1])
  .concat([8.64e15 + 1, SAFE, SAFE - 1, -SAFE])
const NUMERALS = ['1.5', '-0', '1e3', '1e30', '1e999', 'NaN', '0x10', '9223372036854775807']
const TEXTS = ['', ' ', '.', '..', '*', '/', 'a/../b', '\0', 'a\nb', '\ud800', 'é😀', '%', '(', ',']
  .concat(['__proto__', 'constructor', '__consumer_offsets', 'User:', ':', 'null', 'true'])
  .concat([249, 250, 256, 5000, 32_767].map((length) => 'x'.repeat(length)))
  .concat(['é'.repeat(16_000), '\x01'.repeat(12_000)])
const SETTINGS = [...TOPIC_SETTINGS, ...BROKER_SETTINGS.filter(({ dynamic }) => dynamic)]
const CODECS = ['none', 'none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

/** A source of values. */
export class Values {
  readonly prng: Prng
  /** The probability of a hostile value in the current request. */
  #hostility = 0

  constructor(prng: Prng) {
    this.prng = prng
  }

  /** Begins a request. */
  next(): void {
    this.#hostility = this.pick([0, 0.03, 0.1, 0.1, 0.3, 0.6])
  }

  isHostile(): boolean {
    return this.prng.chance(this.#hostility)
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.prng.below(choices.length)] as T
  }

  /** An extreme signed integer of at most `bits` bits. */
  integer(bits = 64): number {
    return this.pick(INTEGERS.filter((n) => n >= -(2 ** (bits - 1)) && n < 2 ** (bits - 1)))
  }

  /** A hostile text, often one that resembles a number. */
  text(): string {
    if (this.prng.chance(0.6)) return this.pick(TEXTS)
    return this.numeral()
  }

  numeral(): string {
    return this.prng.chance(0.75) ? String(this.integer()) : this.pick(NUMERALS)
  }

  topic(): string {
    return this.prng.chance(0.8) ? this.pick(Object.keys(TOPICS)) : `t${this.prng.below(3)}`
  }

  /** A real setting with an allowed, extreme or invalid value. */
  setting(among: readonly Setting[] = SETTINGS): { readonly name: string; readonly value: string } {
    const { name, min, max, oneOf = [], default: usual } = this.pick(among)
    const allowed = [min, max, usual, ...oneOf].filter((one) => (one ?? null) !== null).map(String)
    const others = this.isHostile() ? [this.text()] : [this.numeral(), 'true']
    return { name, value: this.pick([...allowed, ...others]) }
  }

  /** A record batch. A hostile one has a valid checksum over extreme or mutated fields. */
  batch(nowMs: number): Uint8Array {
    const { prng } = this
    const bytes = (): Uint8Array | null => (prng.chance(0.1) ? null : utf8(`k${prng.below(9)}`))
    const baseMs = this.isHostile() ? this.integer() : nowMs
    const records = Array.from({ length: 1 + prng.below(4) }, () => ({
      timestampMs: baseMs >= 0 && this.isHostile() ? Math.abs(this.integer()) : baseMs,
      key: bytes(),
      value: prng.chance(0.2) ? prng.bytes(3000) : bytes(),
    }))
    const producer = prng.chance(0.4) && {
      producerId: this.isHostile() ? this.integer() : prng.below(3),
      producerEpoch: this.isHostile() ? this.integer(16) : prng.below(2),
      baseSequence: this.isHostile() ? this.integer(32) : prng.below(3),
    }
    const batch = build(records, { codec: this.pick(CODECS), ...producer })
    if (!this.isHostile()) return batch
    const changed = prng.chance(0.5) ? batch : mutate(prng, batch, [batch], 8192)
    if (changed.length < HEADER_BYTES) return changed
    return altered(changed, (view) => {
      view.setInt32(Field.length, changed.length - 12)
      const at = this.pick(Object.values(Field).filter((one) => one + 4 <= HEADER_BYTES))
      if (prng.chance(0.3)) view.setInt16(Field.attributes, prng.below(128))
      else if (changed === batch) view.setInt32(at, this.integer(32))
    })
  }
}
