// The work on a table's data, which runs on a worker thread. Jobs and results are plain data.
import {
  rewrite,
  search,
  type RewriteJob,
  type Rewritten,
  type SearchJob,
} from './parquet/rewrite.ts'
import { digest, type Digest, type DigestJob } from './parquet/digest.ts'
import { convert, type ConvertJob, type ConvertTools, type Converted } from './rows/convert.ts'

/** A job for the thread. */
export type Job = ConvertJob | RewriteJob | SearchJob | DigestJob

/** Runs jobs. It copies `views` at once, and rejects with `retry` if its thread ends. */
export interface JobRunner {
  run(job: ConvertJob, views: readonly Uint8Array[]): Promise<Converted>
  run(job: RewriteJob, views: readonly Uint8Array[]): Promise<Rewritten>
  run(job: SearchJob, views: readonly Uint8Array[]): Promise<string[] | null>
  run(job: DigestJob, views: readonly Uint8Array[]): Promise<Digest | null>
}

/** Runs a job on the calling thread. */
export const runJob = (
  job: Job,
  views: readonly Uint8Array[],
  tools: ConvertTools,
): Converted | Rewritten | string[] | Digest | null => {
  if (job.kind === 'digest') return digest(job, views, tools)
  if (job.kind === 'search') return search(job, views[0] ?? new Uint8Array(0), tools)
  return job.kind === 'convert' ? convert(job, views, tools) : rewrite(job, views, tools)
}
