// Types for the parts of the Workers runtime that the gateway uses.
declare module 'cloudflare:workers' {
  /** Keeps the Worker alive until `work` settles, even after the response has been sent. */
  export function waitUntil(work: Promise<unknown>): void
}
