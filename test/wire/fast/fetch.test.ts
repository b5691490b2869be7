// Compares the hand-written Fetch codec with the generic codec on valid and corrupted input.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Reader } from '../../../src/base/reader.ts'
import { Writer } from '../../../src/base/writer.ts'
import { decode } from '../../../src/wire/codec.ts'
import { decodeFetchRequest } from '../../../src/wire/fast/fetch-request.ts'
import type { Fetched, FetchedPartition } from '../../../src/wire/fast/fetch-response.ts'
import { encodeFetchResponse } from '../../../src/wire/fast/fetch-response.ts'
import { writeResponseFrame } from '../../../src/wire/frame.ts'
import type { FetchResponse } from '../../../src/wire/messages/01-fetch.ts'
import { fetchRequest, fetchResponse } from '../../../src/wire/messages/01-fetch.ts'
import { apiOf } from '../../../src/wire/registry.ts'
import { messageOf, versionsOf } from '../arbitrary.ts'
import { encodeBytes } from '../support.ts'
import { expectSameOnCorruptInput } from './corruption.ts'

const api = must(apiOf(1), 'Fetch is registered')
const versions = versionsOf(fetchRequest)

/** Builds a response with one partition. */
const responseWith = (partition: FetchedPartition): Fetched => ({
  throttleTimeMs: 0,
  errorCode: 0,
  sessionId: 0,
  topics: [
    { topic: 't', topicId: '00000000-0000-0000-0000-00000000000a', partitions: [partition] },
  ],
  nodeEndpoints: [],
})

describe.for(versions)('decodeFetchRequest() v%i', (version) => {
  test('matches the generic codec', async () => {
    await fc.assert(
      fc.property(messageOf(fetchRequest, version), (value) => {
        const bytes = encodeBytes(fetchRequest, version, value)
        const reader = new Reader(bytes)
        const fast = decodeFetchRequest(version, reader)
        expect(fast).toStrictEqual(value)
        expect(Object.keys(fast)).toEqual(
          Object.keys(decode(fetchRequest, version, new Reader(bytes))),
        )
        expect(reader.left).toBe(0)
      }),
      { numRuns: 60 },
    )
  })

  test('rejects exactly the same input as the generic codec', async () => {
    await expectSameOnCorruptInput(fetchRequest, version, (bytes) =>
      decodeFetchRequest(version, new Reader(bytes)),
    )
  })
})

/** Converts a response to the fast encoder's input, splitting the records into two parts. */
function asFetched(value: FetchResponse): Fetched {
  const partition = (
    from: FetchResponse['responses'][number]['partitions'][number],
  ): FetchedPartition => {
    const { records, ...rest } = from
    const bytes = records?.length ?? 0
    const parts =
      records === null || bytes === 0
        ? []
        : [records.subarray(0, bytes >> 1), records.subarray(bytes >> 1)]
    return { ...rest, parts, bytes }
  }
  const topics = value.responses.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map(partition),
  }))
  return { ...value, topics }
}

function join(parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(parts.flatMap((part) => [...part]))
}

const drawn = { records: fc.uint8Array({ maxLength: 300 }) }

describe.for(versions)('encodeFetchResponse() v%i', (version) => {
  test('writes the same bytes as the generic codec', async () => {
    await fc.assert(
      fc.property(messageOf(fetchResponse, version, drawn), (value) => {
        const frame = new Writer()
        const head = { apiVersion: version, correlationId: 99 }
        writeResponseFrame(frame, api, { schema: fetchResponse, ...head, body: value })
        const fast = encodeFetchResponse({ version, correlationId: 99 }, asFetched(value))
        expect(join(fast.parts)).toStrictEqual(frame.copy())
        expect(fast.bytes).toBe(frame.at)
      }),
      { numRuns: 60 },
    )
  })

  test('does not copy records and omits null tagged fields', () => {
    const parts = [Uint8Array.of(1, 2), Uint8Array.of(3)]
    const partition: FetchedPartition = {
      partitionIndex: 0,
      errorCode: 0,
      highWatermark: 3,
      lastStableOffset: 3,
      logStartOffset: 0,
      divergingEpoch: null,
      currentLeader: null,
      snapshotId: null,
      abortedTransactions: null,
      preferredReadReplica: -1,
      parts,
      bytes: 3,
    }
    const fetched = responseWith(partition)
    const frame = encodeFetchResponse({ version, correlationId: 1 }, fetched)
    expect(frame.parts[1]).toBe(parts[0])
    expect(frame.parts[2]).toBe(parts[1])
    expect(frame.parts.length).toBe(version >= 12 ? 4 : 3)
  })
})

test('encodeFetchResponse() gives an error partition records of length 0, never null [W13]', () => {
  for (const version of versions) {
    const partition = { partitionIndex: 4, errorCode: 3, parts: [], bytes: 0 }
    const nullFields = {
      divergingEpoch: null,
      currentLeader: null,
      snapshotId: null,
      abortedTransactions: null,
    }
    const offsets = {
      highWatermark: -1,
      lastStableOffset: -1,
      logStartOffset: -1,
      preferredReadReplica: -1,
    }
    const fetched = responseWith({ ...partition, ...nullFields, ...offsets })
    const { parts } = encodeFetchResponse({ version, correlationId: 1 }, fetched)
    expect(parts.length).toBe(1)
    const reader = new Reader(join(parts), version >= 12 ? 9 : 8)
    const [answer] = decode(fetchResponse, version, reader).responses
    expect(answer?.partitions[0]?.records).toStrictEqual(new Uint8Array(0))
  }
})
