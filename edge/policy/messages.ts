// The messages between a secured broker and its trusted gateways. Each side validates the messages
// that it receives, and drops members that it does not know. The broker's schemas are in
// broker-guard.ts, which keeps them out of the Worker.
import * as z from 'zod/mini'
import type { AuditEvent } from '../../src/security/audit/audit-event.ts'
import type { Login, PolicyDocument, UserCredentials } from '../../src/security/gateway-policy.ts'

/** The broker's routes for trusted gateways. */
export const GATEWAY_PATHS = {
  policy: '/v1/gateway/policy',
  logins: '/v1/gateway/logins',
  events: '/v1/gateway/events',
} as const

/** Maximum distinct audit events in one request. */
export const EVENTS_MAX = 500

/** A client's credentials and its address. */
export interface LoginRequest {
  readonly credentials: UserCredentials
  readonly host: string
}

/** An audit event and the number of times that it occurred. */
export interface CountedEvent extends AuditEvent {
  readonly count: number
}

const text = z.string()
const code = z.int()
const flag = z.boolean()
const entityName = z.exactOptional(z.nullable(text))
const tokenId = z.exactOptional(text)
const names = z.exactOptional(z.array(text))
const ends = { stamp: z.nullable(text), expiresAtMs: z.nullable(z.number()) }

/** The response of `policy`. */
export const POLICY: z.ZodMiniType<PolicyDocument> = z.object({
  format: z.literal(1),
  access: z.object({ isEnabled: flag, superUsers: z.array(text), allowsIfNoAcl: flag }),
  allowsAnonymous: flag,
  isAudited: flag,
  acls: z.array(
    z.object({
      resourceType: code,
      resourceName: text,
      patternType: code,
      principal: text,
      host: text,
      operation: code,
      permission: code,
    }),
  ),
  roleMembers: z.array(z.object({ role: text, principal: text })),
  quotas: z.array(
    z.object({
      entity: z.object({ user: entityName, clientId: entityName }),
      key: text,
      value: z.number(),
    }),
  ),
  stamps: z.array(text),
  revoked: names,
  reserved: names,
  issuers: z.exactOptional(
    z.array(
      z.object({ issuer: text, audiences: z.array(text), subjectClaim: text, groupsClaim: text }),
    ),
  ),
})

/** The response of `logins`. */
export const LOGIN_RESULT: z.ZodMiniType<{ readonly login: Login | null }> = z.object({
  login: z.nullable(z.object({ principal: text, mechanism: text, tokenId, roles: names, ...ends })),
})

/** Decodes a message. Returns null if it is malformed. */
export function parseMessage<T>(schema: z.ZodMiniType<T>, bytes: Uint8Array): T | null {
  try {
    return schema.safeParse(JSON.parse(new TextDecoder().decode(bytes))).data ?? null
  } catch {
    // Drop the parser's message, which could quote a password.
    return null
  }
}
