// A clock for tests that limit the cost of synchronous work. Unlike wall time, it stands still
// while other processes have the CPU.

/** Milliseconds of CPU that this thread has used. */
export function cpuNow(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}
