// The rows with compressed batches of JSON events, as production clients send them. The broker
// decompresses each batch to validate it.
import { Prng } from '../../../src/base/prng.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Codec } from '../../../src/ports/compression.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import type { Row } from '../bench.ts'
import { bodyFile } from '../load/http-client.ts'
import { checksOf, produceFigures } from './produce.ts'

const RECORDS = 300

/** A batch of click events, about 190 bytes each before compression. */
export function eventBatch(codec: Codec, count = RECORDS): Uint8Array {
  const [prng, utf8, timestampMs] = [new Prng(1), new TextEncoder(), Date.now()]
  const pick = (...items: string[]): string | undefined => items[prng.below(items.length)]
  const records = Array.from({ length: count }, (_, index) => {
    const event = {
      id: Buffer.from(prng.bytes(16)).toString('hex'),
      user: prng.below(1_000_000),
      page: `/shop/${pick('shoes', 'hats', 'bags', 'coats')}/${prng.below(5000)}`,
      agent: pick('Firefox on Linux', 'Safari on iPhone', 'Chrome on Windows'),
      country: pick('DE', 'US', 'BR', 'IN', 'JP'),
      price: prng.below(20_000) / 100,
      at: timestampMs + index,
    }
    const value = utf8.encode(JSON.stringify(event, null, 1).replaceAll('\n', ''))
    return { timestampMs, key: utf8.encode(`user-${event.user}`), value }
  })
  const tools = { crypto: createCrypto(), compression: createCompression() }
  return buildBatch(records, { codec }, tools)
}

const compressedRow = (codec: Codec, timesKafka: number): Row => ({
  name: `${codec}-write`,
  title: `${RECORDS} JSON events in ${codec}, 16 × 4 over 4 partitions`,
  async run(bench) {
    const batchFile = bodyFile(eventBatch(codec))
    const load = { connections: 16, depth: 4, partitions: 4, records: RECORDS, batchFile }
    const figures = await produceFigures(bench, { ackAfter: 'write', load, without: ['bare'] })
    return { figures, checks: checksOf({ timesKafka }, figures) }
  },
})

/** One row for each codec. */
export const compressedRows: readonly Row[] = [
  compressedRow('lz4', 1.5),
  compressedRow('snappy', 1.5),
  compressedRow('zstd', 1.5),
  compressedRow('gzip', 1.2),
]
