// The composition root of the threads that write Parquet files. See core/jobs.ts.
import { createCompression } from '../../platform/compression.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { lowerThreadPriority, serveJobs } from '../../platform/process/threads.ts'
import { compileCodecs } from '../schemas/core/codec/compile.ts'
import { runJob, type Job } from './core/jobs.ts'

const tools = { crypto: createCrypto(), compression: createCompression(), compile: compileCodecs }
lowerThreadPriority()
serveJobs((job: Job, views) => runJob(job, views, tools))
