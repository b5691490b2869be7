// The archive keeps to `tier.upload.max.lag.ms`.
import { expect, test } from 'vitest'
import { kindOf } from '../../src/tier/kinds.ts'
import { TIERED, withLine } from '../services/diskless/lines.ts'

test('A record is archived in time although the clock has gone back', () =>
  withLine({ configs: TIERED }, async (line, { cluster }) => {
    await line.writeAll()
    cluster.machine(1).clock.jumpWall(-1_800_000)
    await cluster.sleep(15_000)
    expect(cluster.bucket.keys().map(kindOf)).toContain('segment')
  }))
