// Ties a broker process to its supervisor through standard input. Any byte requests a clean stop. A
// signal cannot do that job: Ctrl-C and systemd signal all processes, and a forwarded copy would
// count as the second, impatient one. The end of input means that the supervisor was killed.

/** Returns a signal that aborts with `stopped` or at the supervisor's request. */
export function followSupervisor(stopped: AbortSignal): AbortSignal {
  const stop = new AbortController()
  if (stopped.aborted) stop.abort()
  stopped.addEventListener('abort', () => stop.abort())
  process.stdin.on('data', () => stop.abort())
  // Die at once, so that a restarted supervisor finds the ports and the directory free.
  process.stdin.on('end', () => process.kill(process.pid, 'SIGKILL'))
  return stop.signal
}
