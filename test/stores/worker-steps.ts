// The expected output of worker.ts.

/** Returns the expected lines. `checked` is whether the store verifies checksums. */
export const workerSteps = (checked: boolean): string[] => [
  `create ok ${String(checked)}`,
  'again exists',
  'swap ok',
  'stale conflict',
  'range 11,12',
  'none null',
  'parts ok',
  'end 17,17',
  'list w/a:999 w/b:17825797',
  'head null',
]
