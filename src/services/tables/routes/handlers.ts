// The handlers of the table routes. A gateway loads this file with its first table request.
export { define, describe, drop, list } from './definitions.ts'
export { count, get, getMany, history, query, scan } from './reads.ts'
export { tableError } from './responses.ts'
export { watch } from './watch.ts'
export { batch, increment, put, remove } from './writes.ts'
