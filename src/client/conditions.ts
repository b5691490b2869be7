// Refuses conditions that JSON would change. It omits `undefined`, so that the condition always
// holds, and turns NaN into null. A write without a condition must omit the member.

/** Returns the condition. Throws a TypeError if it or any part of it is `undefined` or NaN. */
export function defined<C>(condition: C): C {
  if (condition === undefined || Number.isNaN(condition))
    throw new TypeError(`A condition cannot be ${String(condition)}`)
  if (typeof condition === 'object') Object.values(condition ?? {}).forEach(defined)
  return condition
}

/** Applies `defined` to the members `expected`, `ifRevision`, `ifId` and the like. */
export function checkConditions(options: object): void {
  for (const [name, value] of Object.entries(options))
    if (/^(if|expected)/.test(name)) defined(value)
}
