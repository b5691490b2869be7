// Runs schema tasks on the calling thread, so that a simulation stays deterministic.
import type { BrokerPorts } from '../../src/broker/options.ts'
import type { RecordTools } from '../../src/record/section.ts'
import type { RunTasks } from '../../src/services/schemas/broker/payloads/tasks.ts'
import { PayloadWorker } from '../../src/services/schemas/broker/payloads/worker.ts'
import { analyse } from '../../src/services/schemas/core/registry/analysis.ts'

/** Returns one worker. It clones tasks and outcomes, as a thread's messages do. */
export function inProcessTasks(tools: RecordTools): { readonly run: RunTasks } {
  const worker = new PayloadWorker(tools)
  const run: RunTasks = (tasks, views) =>
    Promise.resolve({ result: structuredClone(worker.runEach(structuredClone(tasks), views)) })
  return { run }
}

/** Runs the registry's jobs. */
export const IN_PROCESS_SCHEMAS: NonNullable<BrokerPorts['schemaJobs']> = {
  run: (job) => Promise.resolve({ result: analyse(job) }),
}
