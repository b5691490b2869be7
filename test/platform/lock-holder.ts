// A child process for lock tests. It locks the disk rooted at its first argument, prints the
// result, and holds the lock until it is killed or times out.
import { openDisk } from '../../src/platform/disk.ts'

const disk = await openDisk(process.argv[2] ?? '')
const said = await disk.lock('LOCK').then(
  () => 'locked',
  (error: unknown) => String(error),
)
// Provoke a garbage collection, which must not release the lock.
for (let i = 0; i < 50; i++) new Uint8Array(1_000_000).fill(i)
const runtime = globalThis as { gc?: () => void; Bun?: { gc(force: boolean): void } }
runtime.gc?.()
runtime.Bun?.gc(true)
console.log(said)
if (said === 'locked') setTimeout(() => {}, 15_000)
