// Loads the code of a service only if a broker uses it. A simulation loads all of it first, because
// an import takes real time.

function once<M>(load: () => Promise<M>): () => Promise<M> {
  let loaded: Promise<M> | undefined
  return () => (loaded ??= load())
}

/** The modules of the optional services. */
export const OPTIONAL = {
  audit: once(() => import('../audit/broker-audit.ts')),
  tiering: once(() => import('../tier/tiering.ts')),
} as const
