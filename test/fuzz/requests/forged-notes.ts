// A Kafka client can write to the topic of a stream under the gateways' producer id. This builds
// such batches, with notes that have the right names and hostile values.
import { producerOf } from '../../../edge/streams/log/entries.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { build, utf8 } from '../../record/support.ts'
import type { Values } from './values.ts'

/** Returns a batch for the topic with `topicId`. A new `epoch` passes the sequence check. */
export function forgedNote(values: Values, topicId: string, epoch: number): Uint8Array {
  const any = (usual: unknown): unknown =>
    values.prng.chance(0.8) ? usual : values.pick([null, 1.5, 1e30, values.integer(), 'x', []])
  const piece = { topic: any('plain'), topicId: any(topicId), base: any(0), end: any(2), bytes: 0 }
  const created = {
    is: 'created',
    path: 's1',
    type: 'text/plain',
    ttl: any(null),
    expires: any(null),
    fork: null,
    source: any(null),
    base: any(2),
    pieces: any([piece]),
  }
  const of = {
    created: any(created),
    tail: any(1),
    closed: null,
    deletedMs: null,
    touchedMs: any(0),
    seq: null,
    producers: [[any('p'), 0, 0, 0]],
    forks: [[any('f'), 0]],
    ...values.pick([{}, { sequence: values.integer() }, { bytes: 1.5 }]),
  }
  const note = values.pick<object>([
    created,
    { is: 'summary', of },
    { is: 'data', producer: any([any('p'), any(0), any(0)]), seq: any('1') },
    { is: values.pick(['forked', 'released', 'other']), by: values.pick(['f', 1.5, null]) },
  ])
  const headers = [
    { key: utf8('stream'), value: utf8(JSON.stringify(note)) },
    { key: utf8('gateway'), value: utf8(`n ${values.pick(['0', '1', '2', values.numeral()])}`) },
  ]
  return build([{ timestampMs: Date.now(), key: null, value: utf8('1'), headers }], {
    producerId: producerOf(topicId, createCrypto()),
    producerEpoch: epoch,
    baseSequence: 0,
  })
}
