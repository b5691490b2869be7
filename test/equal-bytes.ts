// Lets `toEqual` accept equal byte arrays at once. Vitest compares them element by element, which
// takes about a second for each megabyte. Unequal arrays still get its comparison and its diff.
import { expect } from 'vitest'

expect.addEqualityTesters([
  (a: unknown, b: unknown) => {
    const areBytes = a instanceof Uint8Array && b instanceof Uint8Array
    return areBytes && a.constructor === b.constructor && Buffer.compare(a, b) === 0
      ? true
      : undefined
  },
])
