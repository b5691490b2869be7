// Locates the program for tests, lanes and benchmarks that start it as a process.
import { fileURLToPath } from 'node:url'

/** The path of bin/stratalog in this checkout. */
export const LAUNCHER: string = fileURLToPath(new URL('../../bin/stratalog', import.meta.url))
