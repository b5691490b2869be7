// Settings for Node processes that run tests and simulations. They save CPU time and cost memory.
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * V8 otherwise collects the whole heap after every 64 MB of new buffers, which simulated disks and
 * buckets allocate all the time. Parallel collection only adds work when all cores are busy.
 */
export const THROUGHPUT_FLAGS: string[] = [
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=512',
  '--max-semi-space-size=32',
  '--min-semi-space-size=32',
  '--single-threaded-gc',
]

/** The launcher's compile cache. With it, Node strips the types of a file only once. */
export const COMPILE_CACHE: Record<string, string> = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? join(tmpdir(), 'node-compile-cache'),
}

/**
 * Makes glibc reuse freed buffers instead of faulting new pages in. A spawned broker would inherit
 * these, so they are only for simulations.
 */
export const REUSED_MEMORY: Record<string, string> = {
  GLIBC_TUNABLES: [
    'glibc.malloc.hugetlb=1',
    `glibc.malloc.mmap_threshold=${32 << 20}`,
    `glibc.malloc.trim_threshold=${2 ** 31}`,
  ].join(':'),
}
