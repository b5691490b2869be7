// Runs the jobs of Iceberg tables on the calling thread, so that a simulation stays deterministic.
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { runJob, type Job, type JobRunner } from '../../src/services/iceberg/core/jobs.ts'
import type { ConvertTools } from '../../src/services/iceberg/core/rows/convert.ts'
import { compileCodecs } from '../../src/services/schemas/core/codec/compile.ts'

/** The ports of the worker thread. */
export const JOB_TOOLS: ConvertTools = {
  crypto: createCrypto(),
  compression: createCompression(),
  compile: compileCodecs,
}

/** Clones jobs and results, as a thread's messages do. */
export const inProcessJobs: JobRunner = {
  run: (job: Job, views: readonly Uint8Array[]) =>
    Promise.resolve(structuredClone(runJob(structuredClone(job), views, JOB_TOOLS)) as never),
}
