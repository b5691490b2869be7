// Deliberate bugs in pushes. The seeds of test/simulator/push must find each. The simulator lane
// checks that.
import type { Mutant } from './load.ts'

const bug = (file: string, find: string, replace = 'false'): Mutant => [
  { file: `src/services/${file}.ts`, find, replace },
]

/** The mutants by name. */
export const PUSH_MUTANTS: Readonly<Record<string, Mutant>> = {
  'push-ignores-order': bug(
    'push/broker/courier',
    'isOrdered: options.ordered',
    'isOrdered: false',
  ).concat(bug('push/broker/courier', 'options.ordered && key !== null')),
  'new-leader-forgets-delayed-keys': bug(
    'queues/core/window',
    "!isFinal(mark) && mark.state !== 'archiving')",
    "mark.state === 'acquired')",
  ).concat(
    bug('queues/core/key-order', 'key === null || this.#keys.get(offset) === key', 'true'),
    bug('queues/core/key-order', 'offset >= this.end', '!this.#keys.has(offset)'),
  ),
  'key-line-never-moves': bug(
    'queues/core/window',
    '(isInLine(mark) ? available(mark) : mark)',
    'mark',
  ),
  'push-acknowledges-failures': bug(
    'push/core/pacer',
    "if (kind === 'gone') return { action: 'defer' }",
    "if (status === 503) return { action: 'acknowledge' }",
  ),
  'push-starts-at-first-record': bug(
    'push/broker/progress',
    'if (startOffset < 0)\n',
    'if (false)\n',
  ),
  'new-owner-starts-anew': bug(
    'push/broker/progress',
    'if (startOffset < 0)\n',
    'const own = Math.max(startOffset, firstOf(push, at))\n' +
      'await step(deps, Step.RESET, key, { startOffset: own })\nif (false)\n',
  ),
  'mirror-pushes': bug('push/broker/standing', "role.state === 'writable'", 'true'),
  'push-id-names-its-cluster': bug(
    'push/broker/standing',
    'retryIdOf(image, roleOf(image, id), true) ?? id',
    'id',
  ),
}
