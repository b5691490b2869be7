// Sets up the loops of links. Every round can be repeated after any failure of the environment.
import { Loop, type LoopOptions } from '../../../flow/loop.ts'
import type { LinkDeps } from './context.ts'
import { expected } from './tasks.ts'

/** Returns a loop whose owner reads its failures. A bug stops it, and goes to the supervisor. */
export function linkLoop({ ports, supervisor }: LinkDeps, options: LoopOptions): Loop {
  const onFailure = (error: unknown): void => {
    try {
      expected(error)
    } catch {
      loop.stop()
      throw error
    }
  }
  const loop = new Loop(
    { clock: ports.clock, background: (name, work) => supervisor.watch(name, work) },
    { ...options, onFailure },
  )
  return loop
}
