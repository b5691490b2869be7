// Pins the keys and channels that released brokers use.
import { expect, test } from 'vitest'
import { PEER_METHODS } from '../../src/peer/methods.ts'

const keysOn = (channel: string): string[] =>
  Object.entries(PEER_METHODS).flatMap(([name, [key, own]]) =>
    own === channel ? [`${name} ${String(key)}`] : [],
  )

test('PEER_METHODS gives each method its own key', () => {
  const keys = Object.values(PEER_METHODS).map(([key]) => key)
  expect(new Set(keys).size).toBe(keys.length)
})

test('PEER_METHODS keeps the rows of version 0.2.0', () => {
  expect(keysOn('calls')).toEqual(
    expect.arrayContaining([
      'Hello 1',
      'Identify 2',
      'Forward 3',
      'AwaitImage 4',
      'QuorumStatus 5',
      'ReportRun 6',
      'SyncReport 40',
      'AwaitGroups 51',
    ]),
  )
  expect(keysOn('forward')).toEqual(
    expect.arrayContaining([
      'ReadGroups 50',
      'AppendIntake 52',
      'ForwardAppend 60',
      'ForwardRead 61',
      'ForwardBounds 62',
      'ForwardOffsetAt 63',
      'ForwardGroupOffsets 64',
      'ForwardCommitOffsets 65',
      'Ping 70',
    ]),
  )
})
