// The composition root of a thread that applies schemas for broker/payloads/service.ts.
import { createCompression } from '../../platform/compression.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { serveJobs } from '../../platform/process/threads.ts'
import type { Task } from './broker/payloads/tasks.ts'
import { PayloadWorker } from './broker/payloads/worker.ts'

const worker = new PayloadWorker({ crypto: createCrypto(), compression: createCompression() })

serveJobs((tasks: readonly Task[], views) => worker.runEach(tasks, views))
