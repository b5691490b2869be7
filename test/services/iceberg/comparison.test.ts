// Fails the jobs of a comparison. That changes a module, so this file needs its own process.
import { expect, onTestFinished, test, vi } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import type { Job } from '../../../src/services/iceberg/core/jobs.ts'
import { inProcessJobs } from '../../sim/iceberg-jobs.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { Lake } from './lake.ts'

test('A comparison goes on where a failure has interrupted it', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    await lake.add(Buffer.from('a'))
    let digests = 0
    const { run } = { ...inProcessJobs }
    const spy = vi
      .spyOn(inProcessJobs, 'run')
      .mockImplementation((job: Job, views) =>
        job.kind === 'digest' && ++digests % 2 === 0
          ? Promise.reject(new OperatingError('retry', 'The thread has ended'))
          : (run(job as never, views) as never),
      )
    onTestFinished(() => spy.mockRestore())
    const ended = await lake.rebuild()
    await ended()
    expect(digests).toBe(3)
  }))
