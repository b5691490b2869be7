// Uses open files while no descriptor is free. runtimes.test.ts runs it under a low limit on each
// runtime, with a folder as its argument. Prints "ok", or fails.
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PlatformFile } from '../../src/platform/disk-file.ts'
import { RUNTIME } from '../../src/platform/process/runtime.ts'
import { ThreadPool } from '../../src/platform/process/threads.ts'
import { startThread } from '../../src/platform/tables/thread.ts'
import type { Clock } from '../../src/ports/clock.ts'

function open(path: string): { fd: number; file: PlatformFile } {
  const fd = fs.openSync(path, 'w+')
  return { fd, file: new PlatformFile({ path, absolutePath: path, fd, direct: false }) }
}

const { fd, file } = open(join(process.argv[2] as string, 'file'))
// No system can sync this device.
const { file: unsyncable } = open('/dev/null')
const { stdout } = process
const greedy: number[] = []
try {
  for (;;) greedy.push(fs.openSync('/dev/null', 'r'))
} catch {
  // None is left.
}

const bytes = new Uint8Array(4)
const operations = [() => file.sync(), () => file.read(0, bytes), () => file.size()]
for (const [at, operation] of operations.entries()) {
  const running = operation()
  file.writeNow(2 * at, [Uint8Array.of(1)])
  await Promise.all([running, file.writeBehind(2 * at + 1, Uint8Array.of(2))])
}

// Another thread can take the last descriptor just before an operation starts.
const lending = promisify(fs.fdatasync)(fd)
if (RUNTIME === 'deno') assert.throws(() => file.writeNow(0, [bytes]), { kind: 'full' })
const waiting = [file.writeBehind(4, Uint8Array.of(3)), file.truncate(5)]
await Promise.all([lending, ...waiting, ...operations.map((operation) => operation())])
assert.equal(await file.size(), 5)
assert.equal(await file.read(1, bytes), 4)
assert.deepEqual([...bytes], [2, 1, 2, 3])

await assert.rejects(unsyncable.sync(), { kind: 'broken' })
assert.throws(() => unsyncable.writeNow(0, [bytes]), { kind: 'broken' })

// A thread that cannot start must not end the process.
if (RUNTIME === 'deno') {
  const entry = new URL('../../src/broker/append/thread.ts', import.meta.url)
  const plan = { name: 'pool', entry, options: null, telemetry: { log: () => undefined } }
  const clock = { monotonicMs: () => 0 } as Clock
  assert.equal(await new ThreadPool({ ...plan, clock }).run([], []), null)
  const cause = await new Promise((resolve) => startThread(plan, () => undefined, resolve))
  assert.match(String(cause), /too few file descriptors/)
}

for (const taken of greedy) fs.closeSync(taken)
stdout.write('ok\n')
