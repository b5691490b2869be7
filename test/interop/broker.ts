// An in-process broker, unique names and sample records for the client tests.
import { randomUUID } from 'node:crypto'
import type { RunningBroker } from '../../src/main.ts'
import { startBroker } from '../../src/main.ts'

/** Starts an in-memory broker on free ports. */
export const brokerForTests = (): Promise<RunningBroker> => startBroker({ memory: true })

/** `127.0.0.1:PORT`, as clients take it. */
export const addressOf = ({ kafka }: RunningBroker): string => `${kafka.host}:${kafka.port}`

/** Returns a unique name with the given prefix. */
export const uniqueName = (prefix: string): string => `${prefix}-${randomUUID().slice(0, 8)}`

/** A record in client-independent form. */
export interface Sample {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: Readonly<Record<string, Buffer>>
}

const every = Buffer.from(Array.from({ length: 1024 }, (_, i) => i & 0xff))

/** Records with null, empty, binary and large fields. */
export const samples: readonly Sample[] = [
  { key: Buffer.from('k'), value: Buffer.from('v'), headers: {} },
  { key: null, value: Buffer.from('no key'), headers: {} },
  { key: Buffer.from('null value'), value: null, headers: {} },
  { key: Buffer.alloc(0), value: Buffer.alloc(0), headers: { empty: Buffer.alloc(0) } },
  { key: every, value: every, headers: { one: Buffer.from('1'), ключ: Buffer.from('値') } },
  { key: Buffer.from('long'), value: Buffer.alloc(100_000, 'x'), headers: {} },
]

/** Formats a sample as text for assertions. */
export const formatSample = ({ key, value, headers }: Sample): string =>
  JSON.stringify([
    key?.toString('hex') ?? null,
    value === null
      ? null
      : value.length > 200
        ? `${value.length} ${checksum(value)}`
        : value.toString('hex'),
    Object.entries(headers).map(([name, bytes]) => [name, bytes.toString('hex')]),
  ])

const checksum = (bytes: Buffer): number => bytes.reduce((all, byte) => (all * 31 + byte) >>> 0, 7)

/** A client may wait as long as its test may run. */
export const PATIENCE = { limitMs: 120_000 }
