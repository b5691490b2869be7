// The composition root of the threads that write Parquet files. See iceberg/jobs.ts.
import { runJob, type Job } from './iceberg/jobs.ts'
import { createCompression } from './platform/compression.ts'
import { createCrypto } from './platform/crypto.ts'
import { lowerThreadPriority, serveJobs } from './platform/process/threads.ts'
import { compileCodecs } from './schema/codec/compile.ts'

const tools = { crypto: createCrypto(), compression: createCompression(), compile: compileCodecs }
lowerThreadPriority()
serveJobs((job: Job, views) => runJob(job, views, tools))
