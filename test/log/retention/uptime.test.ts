// Tests which saved times a broker resumes from.
import { expect, test } from 'vitest'
import { NO_TIMES } from '../../../src/log/retention/trusted-time.ts'
import { UptimeFile } from '../../../src/log/retention/uptime.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'

const NOW_MS = 1_800_000_000_000
const YEAR_MS = 365 * 86_400_000

test.each(['newestMs', 'stampedMs'])(
  'A future %s does not return with a wrong clock',
  async (name) => {
    const disk = createMemoryDisk(1 << 20)
    const startAt = (wallMs: number) => new UptimeFile(disk).read(wallMs)
    const saved = { ...NO_TIMES, [name]: NOW_MS + YEAR_MS }
    const file = new UptimeFile(disk)
    await file.read(NOW_MS + YEAR_MS)
    await file.write(saved)
    expect(await startAt(NOW_MS + YEAR_MS)).toEqual(saved)
    expect(await startAt(NOW_MS)).toEqual(NO_TIMES)
    expect(await startAt(NOW_MS + YEAR_MS)).toEqual(NO_TIMES)
  },
)
