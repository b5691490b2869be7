// Runs large-cluster.ts. All members compute the same images from the same entries, and one process
// cannot afford that a hundred times. They therefore share the results of these pure functions.
// Usage: node test/cluster/member/scale.ts [MEMBERS] [PARTITIONS]
import { ok } from 'node:assert'
import { registerHooks } from 'node:module'

const SHARED: readonly (readonly [file: string, call: string, key: string])[] = [
  [
    '/metadata-node.ts',
    'applyEntry(this.#image, decodeEntry(data), { index, term })',
    '["image", index, term]',
  ],
  ['/metadata-node.ts', 'encodeSnapshot(this.#image)', '["snapshot", this.#image.version]'],
  ['/cluster-member.ts', 'imageDelta(before, image)', '["delta", before.version, image.version]'],
]

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    const edits = SHARED.filter(([file]) => url.endsWith(file))
    if (edits.length === 0) return loaded
    let source = Buffer.from(loaded.source as Uint8Array).toString()
    for (const [, call, key] of edits) {
      ok(source.includes(call), `${url} no longer calls ${call}`)
      source = source.replace(call, `((globalThis.sharedResults ??= {})[${key}] ??= ${call})`)
    }
    return { ...loaded, source }
  },
})

await import('./large-cluster.ts')
