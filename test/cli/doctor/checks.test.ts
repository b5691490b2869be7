// Tests the verdicts on facts that a test cannot cause, or cannot cause exactly.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { GiB, MiB } from '../../../src/base/units.ts'
import { judgeClocks, judgeNetwork } from '../../../src/cli/doctor/cluster-checks.ts'
import { CHECKS, type Finding } from '../../../src/cli/doctor/finding.ts'
import { judgeMachine } from '../../../src/cli/doctor/machine-checks.ts'
import { findMount } from '../../../src/platform/machine/volume.ts'
import type { VolumeFacts } from '../../../src/ports/machine.ts'

const problems = (findings: readonly Finding[]): string =>
  findings
    .filter(({ verdict }) => verdict !== 'ok')
    .map(({ verdict, check, broker }) => `${verdict} ${broker ?? check}`)
    .join()

test.each<[Partial<VolumeFacts>, string]>([
  [{}, ''],
  [{ type: 'nfs4' }, 'warn file-system'],
  [{ type: 'fuse.s3fs' }, 'warn file-system'],
  [{ type: '' }, 'skip file-system'],
  [{ mountOptions: ['rw', 'nobarrier'] }, 'warn file-system'],
  [{ freeBytes: 16 * GiB }, ''],
  [{ freeBytes: 15 * GiB }, 'warn disk-space'],
  [{ freeInodes: 0 }, 'fail disk-space'],
  [{ syncMs: 11 }, 'warn disk-speed'],
  [{ writeBytesPerSecond: 49 * MiB }, 'warn disk-speed'],
  [{ writeBytesPerSecond: -1 }, ''],
])('judgeMachine() on a volume with %j finds "%s"', (change, expected) => {
  const volume = {
    directory: '/data',
    type: 'xfs',
    mountPoint: '/',
    mountOptions: ['rw'],
    totalBytes: 100 * GiB,
    freeBytes: 50 * GiB,
    reserveBytes: GiB,
    freeInodes: -1,
    writeError: null,
    syncMs: 10,
    writeBytesPerSecond: 50 * MiB,
    ...change,
  }
  const limits = {
    descriptorsMax: 65_536,
    hasFewDescriptors: false,
    memoryBytes: GiB,
    memoryNeededBytes: GiB,
  }
  expect(problems(judgeMachine({ volume, limits, certificates: [] }, 0))).toBe(expected)
})

test.each([
  [[0, 900, -900], 0, ''],
  [[0, 0, 0], 9000, ''],
  [[-2000, 0, 0], 0, 'warn 1'],
  [[0, 61_000, 0], 0, 'fail 2'],
  [[-5000, 0], 0, 'warn 1'],
  [[0, 5000], 0, 'warn 2'],
  [[90_000, 90_000, 90_000], 0, 'warn clock'],
])('judgeClocks() on offsets %j and a delay of %i ms finds "%s"', (offsets, delayMs, expected) => {
  const brokers = offsets.map((offsetMs, index) => {
    const arrivalMs = index * delayMs
    const receivedMs = arrivalMs + offsetMs
    return {
      id: index + 1,
      askedMs: 0,
      receivedMs,
      respondedMs: receivedMs + 4000,
      answeredMs: arrivalMs + 4000,
    }
  })
  expect(problems(judgeClocks(brokers))).toBe(expected)
})

test('judgeNetwork() allows for slow start on a long link', () => {
  const link = { from: 1, to: 2, bulkMs: 400, error: null }
  expect(problems(judgeNetwork([{ ...link, roundTripMs: 40 }]))).toBe('')
  expect(problems(judgeNetwork([{ ...link, roundTripMs: 1 }]))).toBe('warn 1')
})

test('findMount() takes the deepest and latest mount', () => {
  const table = 'a / ext4 rw\nb /srv tmpfs rw\nc /srv xfs rw\nd /srv/my\\040disk nfs4 rw\n'
  const paths = ['/', '/srv2', '/srv', '/srv/my disk/data']
  expect(paths.map((path) => findMount(table, path).type)).toEqual(['ext4', 'ext4', 'xfs', 'nfs4'])
})

test('the manual describes every check', () => {
  const page = readFileSync(new URL('../../../docs/deploy/doctor.md', import.meta.url), 'utf8')
  expect(CHECKS.filter((check) => !page.includes(`| \`${check}\` |`))).toEqual([])
})
