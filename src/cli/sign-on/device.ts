// The device flow (RFC 8628): the person confirms a code in any browser while the command polls.
import * as oauth from 'oauth4webapi'
import { explain, printable, tokensOf, type Provider } from '../../../edge/sign-on/provider.ts'
import type { Tokens } from '../../../edge/sign-on/tokens.ts'
import { OperatingError } from '../../base/errors.ts'
import { pause } from '../../manage/client/retry.ts'
import type { Io } from '../io.ts'

/** The default interval of polls, and its increase after `slow_down` or an outage. */
const POLL_SECONDS = 5

/** Tells the person where to confirm, and waits for the tokens until the code expires. */
export async function deviceFlow(provider: Provider, io: Io): Promise<Tokens> {
  const { server, client, auth, options, settings } = provider
  if (server.device_authorization_endpoint === undefined) {
    const text = 'The identity provider does not offer the device flow; use --token-file'
    throw new OperatingError('refused', text)
  }
  // Keycloak can demand PKCE in this flow too. Others ignore unknown parameters (RFC 8628, 3.1).
  const verifier = oauth.generateRandomCodeVerifier()
  const parameters = {
    ...settings.parameters,
    scope: settings.scope,
    code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
    code_challenge_method: 'S256',
  }
  const additionalParameters = new URLSearchParams(options.additionalParameters)
  additionalParameters.set('code_verifier', verifier)
  const proof = { ...options, additionalParameters }
  const device = await oauth
    .deviceAuthorizationRequest(server, client, auth, parameters, options)
    .then((response) => oauth.processDeviceAuthorizationResponse(server, client, response))
    .catch(explain)
  const page = printable(device.verification_uri_complete ?? device.verification_uri)
  await io.err.write(`Open ${page} and confirm the code ${printable(device.user_code)}\n`)
  let seconds = device.interval ?? POLL_SECONDS
  for (const endMs = Date.now() + device.expires_in * 1000; Date.now() < endMs;) {
    await pause(seconds * 1000, io.stopped)
    try {
      const code = device.device_code
      const response = await oauth.deviceCodeGrantRequest(server, client, auth, code, proof)
      return tokensOf(provider, await oauth.processDeviceCodeResponse(server, client, response))
    } catch (error) {
      const reason = error instanceof oauth.ResponseBodyError ? error.error : null
      const isOutage = error instanceof OperatingError && error.kind === 'retry'
      if (isOutage) await io.err.write('note: the identity provider is unavailable; still trying\n')
      if (reason === 'expired_token') break
      if (isOutage || reason === 'slow_down') seconds += POLL_SECONDS
      else if (reason !== 'authorization_pending') explain(error)
    }
  }
  throw new OperatingError('refused', "The code has expired; run 'stratalog login' again")
}
