// An API server in memory, with versions, merge patches and finalizers.
import { type Api, ApiError, type KubeObject } from '../../infra/operator/kube.ts'
import { isRecord } from '../../src/manage/apply/resource.ts'

function merge(base: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch
  const result = isRecord(base) ? { ...base } : {}
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key]
    else if (value !== undefined) result[key] = merge(result[key], value)
  }
  return result
}

export class MemoryApi implements Api {
  readonly objects = new Map<string, KubeObject>()
  writes = 0
  /** Runs before and after each request, and may throw or delay it. */
  around: () => unknown = () => null

  watch = () => Promise.resolve()

  async request(method: string, path: string, body?: object): Promise<unknown> {
    await this.around()
    const result = this.#serve(method, path.replace(/\/status$/, ''), body as KubeObject)
    await this.around()
    return result
  }

  #serve(method: string, path: string, body: KubeObject): unknown {
    if (path.includes('?')) {
      const below = [...this.objects].filter(([key]) => key.startsWith(`${path.split('?')[0]}/`))
      return { metadata: {}, items: below.map(([, object]) => object) }
    }
    const key = method === 'POST' ? `${path}/${body.metadata.name ?? this.writes}` : path
    const old = this.objects.get(key)
    if (old === undefined && method !== 'POST') throw new ApiError(404, 'not found')
    if (method === 'GET') return old
    const version =
      method === 'POST'
        ? undefined
        : (body.metadata?.resourceVersion ?? old?.metadata.resourceVersion)
    if (version !== old?.metadata.resourceVersion) throw new ApiError(409, 'conflict')
    const resourceVersion = String(++this.writes)
    const deletionTimestamp = method === 'DELETE' ? 'now' : undefined
    const metadata = {
      resourceVersion,
      deletionTimestamp,
      uid: old?.metadata.uid ?? resourceVersion,
    }
    const base = method === 'DELETE' ? old : merge(/PATCH|APPLY/.test(method) ? old : {}, body)
    const next = merge(base, { metadata }) as KubeObject
    if (next.metadata.deletionTimestamp && !next.metadata.finalizers?.length)
      this.objects.delete(key)
    else this.objects.set(key, next)
    return next
  }
}
