// Reads a payload whose whole schema is `bytes` with a logical type, usually a decimal.
// Confluent's serializers write it bare. Release 0.3.0 put Avro's length before it, and nothing
// marks which form a record has. Unless its topic says, a payload is read in its one valid form.
// One that is valid in both has no value, only a text with both readings.
import { concatBytes } from '../../../../base/bytes.ts'
import { DECIMAL_SETTING } from '../../ports/origins.ts'
import { PayloadError, orRefusal, type Codec } from '../codec/codec.ts'
import { Cursor } from '../codec/cursor.ts'
import { oddRoot } from '../codec/meaning.ts'

function hasLength(payload: Uint8Array): boolean {
  const cursor = new Cursor(payload)
  return orRefusal(() => cursor.sint32()) === payload.length - cursor.at
}

/** Whether the value is one that the schema allows. A decimal may have too many digits. */
const isValid = (codec: Codec, payload: Uint8Array): boolean =>
  !(orRefusal(() => codec.fromJson(codec.toJson(payload))) instanceof PayloadError)

/** Returns the codec that reads both forms, and writes the bare one. */
export function bareOrSized(bare: Codec, sized: Codec): Codec {
  const doubtful = oddRoot(bare.shape)
  /** Returns null if both forms fit. */
  const formOf = (payload: Uint8Array): Codec | null => {
    if (!hasLength(payload) || !isValid(sized, payload)) return bare
    if (!isValid(bare, payload)) return sized
    return bare.toJson(payload) === sized.toJson(payload) ? bare : null
  }
  const readings = (payload: Uint8Array): string =>
    `${bare.toJson(payload)}, or ${sized.toJson(payload)} if it starts with a length, ` +
    'as release 0.3.0 encoded it'
  const certain = (payload: Uint8Array): Codec => {
    const codec = formOf(payload)
    if (codec === null) throw new PayloadError(`is ${readings(payload)}; set ${DECIMAL_SETTING}`)
    return codec
  }
  return {
    ...bare,
    check: (payload) => (formOf(payload) ?? bare).check(payload),
    read: (payload) =>
      formOf(payload)?.read(payload) ?? { shape: doubtful, value: [null, readings(payload)] },
    decode: (payload) => certain(payload).decode(payload),
    toJson: (payload) => certain(payload).toJson(payload),
    fromJson(text) {
      const payload = bare.fromJson(text)
      if (formOf(payload) === bare) return payload
      // A further sign byte is no length, and changes no number. Other bytes have no such remedy.
      const padded = concatBytes([Uint8Array.of((payload[0] ?? 0) < 0x80 ? 0 : 0xff), payload])
      return orRefusal(() => bare.toJson(padded)) === bare.toJson(payload) ? padded : payload
    },
  }
}
