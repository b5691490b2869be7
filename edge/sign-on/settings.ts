// The `signOn` field of the auth settings: the OpenID Connect provider at which people get their
// tokens. It grants nothing. `issuers` or `sasl.oauthbearer.*` verify those tokens like any other.
import * as z from 'zod/mini'

/** A client that is registered at a provider. */
export interface SignOnSettings {
  readonly issuer: string
  readonly clientId: string
  /** Absent for a public client. It is sent only to the provider. */
  readonly clientSecret?: string | undefined
  /** The public client of `stratalog login`. Defaults to `clientId`, unless that has a secret. */
  readonly deviceClientId?: string | undefined
  readonly scope: string
  /** The token that is sent as the bearer token. `id` serves if access tokens are opaque. */
  readonly token: 'access' | 'id'
  /** Further parameters of the authorization request, such as `audience` or `resource`. */
  readonly parameters: Readonly<Record<string, string>>
}

/** The settings, and the way to their provider. */
export interface SignOn {
  readonly settings: SignOnSettings
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>
}

/** Whether a URL may carry tokens: it uses HTTPS, or stays on this machine. */
export const isSafeUrl = (url: string): boolean =>
  URL.canParse(url) &&
  /^(https:\/\/|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?(\/|$))/.test(url)

const RESERVED = /^(client_|code_|response_|redirect_uri$|request(_uri)?$|scope$|state$|nonce$)/
const name = z.string().check(z.minLength(1))

/** The schema of the field. */
export const SIGN_ON: z.ZodMiniType<SignOnSettings> = z.strictObject({
  issuer: z.string().check(z.refine(isSafeUrl, 'expected an https:// URL')),
  clientId: name,
  clientSecret: z.optional(name),
  deviceClientId: z.optional(name),
  scope: z._default(
    z.string().check(z.regex(/(^| )openid( |$)/, 'must include openid')),
    'openid offline_access',
  ),
  token: z._default(z.enum(['access', 'id']), 'access'),
  parameters: z._default(
    z.record(z.string(), z.string()).check(
      z.refine((all) => !Object.keys(all).some((key) => RESERVED.test(key)), {
        error: 'must not replace a parameter of the flow, such as scope or redirect_uri',
      }),
    ),
    {},
  ),
})
