// Exactly-once stream processing for Node, Deno, Bun and Workers. It needs only `fetch`.
//
//   const app = processor({ url: 'http://127.0.0.1:8080', name: 'word-count' })
//   app.from('words').groupBy((record) => record.text()).count('totals').to('counts')
//   await app.run()
//
// stream.ts builds a graph of the steps in operators/. core/ runs it without I/O, and runtime/
// connects that to a cluster. Read core/task.ts, core/time/ and runtime/changelog.ts first.
export { testDriver, type Result, type TestDriver } from './driver.ts'
export { ProcessorError } from './core/error.ts'
export type { Key, StreamRecord, Window } from './core/record.ts'
export type { Counts } from './core/progress.ts'
export type { Handlers, KeyContext, Timer } from './operators/custom.ts'
export type { JoinType } from './operators/stream-join.ts'
export type { Format, ReadOptions, Schema, WriteOptions } from './operators/topics.ts'
export type { Lateness, WindowOptions } from './operators/windows.ts'
export { processor, type Processor, type ProcessorOptions } from './processor.ts'
export type { StepResult } from './runtime/step.ts'
export type {
  Aggregator,
  Concurrency,
  JoinOptions,
  Joined,
  RowJoinOptions,
  Stream,
  Windowed,
} from './stream.ts'
