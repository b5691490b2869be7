// The JSON error format of the broker's own HTTP routes: a machine-readable code and a message.
// Errors never echo request content.
import type { Context } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'

/** Builds an error response: `{"error":{"code":"not_found","message":"…"}}`. */
export const jsonError = (
  context: Context,
  status: ContentfulStatusCode,
  code: string,
  message: string,
): Response => context.json({ error: { code, message } }, status)
