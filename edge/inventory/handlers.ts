// The handlers of the bucket's routes, as one module to load.
export { archives, verification } from './archives.ts'
export { intake } from './intake.ts'
export { stores } from './stores.ts'
