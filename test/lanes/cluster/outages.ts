// The faults that take brokers away without harm to their files.
import { setTimeout as pause } from 'node:timers/promises'
import type { Prng } from '../../../src/base/prng.ts'
import type { Brokers } from './brokers.ts'
import { CLIENTS, cut, separate } from './network.ts'

type Repair = () => void
type Fault = (victims: number[], others: number[]) => Repair | Promise<Repair>

/** Returns the faults by name. Each returns the function that undoes it. */
export function outagesOf(brokers: Brokers, prng: Prng): Readonly<Record<string, Fault>> {
  async function stop(victims: number[], signal: 'SIGKILL' | 'SIGTERM'): Promise<Repair> {
    await brokers.stop(victims, signal)
    return () => brokers.start(victims)
  }

  return {
    kill: (victims) => stop(victims, 'SIGKILL'),
    restart: (victims) => stop(victims, 'SIGTERM'),
    pause: (victims) => {
      brokers.signal(victims, 'SIGSTOP')
      return () => brokers.signal(victims, 'SIGCONT')
    },
    isolate: (victims, others) => separate(victims, [...others, CLIENTS]),
    // In the remaining faults, clients still reach both sides.
    partition: separate,
    'one-way': (victims, others) =>
      prng.chance(0.5) ? cut(victims, others) : cut(others, victims),
    partial: (victims, others) => separate(victims, others.slice(0, 1)),
    // The victims die with records that no other broker has.
    'partition-kill': async (victims, others) => {
      const reconnect = separate(victims, others)
      await pause(200)
      return stop(victims, 'SIGKILL').finally(reconnect)
    },
  }
}
