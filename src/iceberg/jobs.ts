// The work on a table's data, which runs on a worker thread. Jobs and results are plain data.
import { rewrite, type RewriteJob, type Rewritten } from './parquet/rewrite.ts'
import { convert, type ConvertJob, type ConvertTools, type Converted } from './rows/convert.ts'

/** A job for the thread. */
export type Job = ConvertJob | RewriteJob

/** Runs jobs. It copies `views` at once, and rejects with `retry` if its thread ends. */
export interface JobRunner {
  run(job: ConvertJob, views: readonly Uint8Array[]): Promise<Converted>
  run(job: RewriteJob, views: readonly Uint8Array[]): Promise<Rewritten>
}

/** Runs a job on the calling thread. */
export const runJob = (
  job: Job,
  views: readonly Uint8Array[],
  tools: ConvertTools,
): Converted | Rewritten =>
  job.kind === 'convert' ? convert(job, views, tools) : rewrite(job, views, tools)
