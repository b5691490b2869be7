// Uses open files while no descriptor is free. runtimes.test.ts runs it under a low limit on each
// runtime, with a folder as its argument. Prints "ok", or fails.
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PlatformFile } from '../../src/platform/disk-file.ts'
import { RUNTIME } from '../../src/platform/process/runtime.ts'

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

for (const taken of greedy) fs.closeSync(taken)
stdout.write('ok\n')
