// Loads code at its first use, so a process starts fast and holds only what it needs.

const loaders: (() => Promise<unknown>)[] = []

/** Returns the loader of a module. Call it at the top level, so that `loadAll` finds the module. */
export function lazy<Code extends object>(load: () => Promise<Code>): () => Promise<Code> {
  // It keeps no promise, because the requests of a Worker must not share one.
  let code: Code | undefined
  const loader = async (): Promise<Code> => (code ??= await load())
  loaders.push(loader)
  return loader
}

/** Loads all modules now. A simulation needs this, because an import takes real time. */
export async function loadAll(): Promise<void> {
  for (const loader of loaders) await loader()
}
