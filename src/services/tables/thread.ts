// The composition root of the thread that holds the indexes of tables. See table/index/host.ts.
import { createClock } from '../../platform/clock.ts'
import { createCompression } from '../../platform/compression.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { folderFiles } from '../../platform/tables/files.ts'
import { memoryFiles } from '../../platform/tables/sqlite.ts'
import { serveThread } from '../../platform/tables/thread.ts'
import { IndexHost } from './core/index/host.ts'
import type { Call, HostOptions } from './core/index/messages.ts'

await serveThread(async (options: HostOptions, post) => {
  const files = options.files === null ? memoryFiles() : await folderFiles(options.files)
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const host = new IndexHost({ ...ports, files, post }, options.limits)
  return (calls: readonly Call[]) => host.receive(calls)
})
