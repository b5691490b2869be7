// Names the JavaScript runtime. Deno and Bun imitate Node's modules, but not in every detail, so
// some ports choose their implementation by it.

/** The runtime of this process. */
export const RUNTIME: 'node' | 'deno' | 'bun' =
  'Deno' in globalThis ? 'deno' : 'Bun' in globalThis ? 'bun' : 'node'
