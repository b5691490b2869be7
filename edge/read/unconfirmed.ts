// Marks the reads that no broker has confirmed. The bucket's snapshot then names the topic, and it
// lacks a deletion if the brokers stopped, or lost the bucket, before they wrote the next one.
// The mark is for the whole gateway, so it can also appear on a confirmed read during an outage.
import type { Hono, MiddlewareHandler } from 'hono'
import type { GatewayDeps } from '../deps.ts'

/** The response header of the mark. */
export const UNCONFIRMED = 'stratalog-unconfirmed'

/** Adds the mark to the routes that the bucket can serve. Mount them afterwards. */
export function markUnconfirmed(app: Hono, { isUnconfirmed }: GatewayDeps): void {
  if (isUnconfirmed === undefined) return
  const mark: MiddlewareHandler = async (context, next) => {
    await next()
    const { status, headers } = context.res
    if (status !== 101 && isUnconfirmed()) headers.set(UNCONFIRMED, 'true')
  }
  app.on('GET', ['/v1/topics/*', '/v1/archive/*', '/v1/stream/*'], mark)
  app.post('/v1/plans', mark)
}
