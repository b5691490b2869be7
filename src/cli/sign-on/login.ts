// Signs a person in and out. The HTTP port names the provider. A new token is tried at the HTTP
// port and at the Kafka port, and is saved for those that accept it.
import { discover, printable, revoke } from '../../../edge/sign-on/provider.ts'
import { SIGN_ON, type SignOnSettings } from '../../../edge/sign-on/settings.ts'
import { notAccepted, type Tokens } from '../../../edge/sign-on/tokens.ts'
import { isConfidential } from '../../../edge/upstream/discovery.ts'
import { OperatingError, UsageError } from '../../base/errors.ts'
import { StratalogError } from '../../client/error.ts'
import { Transport, type ConnectOptions } from '../../client/transport.ts'
import { DisabledMechanismError } from '../../manage/client/login.ts'
import type { Session } from '../../ports/gateway-session.ts'
import { urlOf, withHttp } from '../http.ts'
import { withClient } from '../commands/common.ts'
import type { Io } from '../io.ts'
import { hasCredentials, resolveFlags, type ClientFlags, type Target } from '../profile.ts'
import { addressText } from '../../ports/network.ts'
import { deviceFlow } from './device.ts'
import { changeLogins, httpAddress, kafkaAddresses, readLogins, type SavedLogin } from './saved.ts'

const providerOf = (settings: SignOnSettings) => discover({ settings, fetch }, null)
const hasStatus = (error: unknown, status: number): error is StratalogError =>
  error instanceof StratalogError && error.status === status
const overlaps = (login: SavedLogin, addresses: readonly string[]): boolean =>
  addresses.some((address) => login.addresses.includes(address))

/** Runs the device flow. The result replaces earlier logins at the same addresses. */
export async function logIn(flags: ClientFlags, io: Io): Promise<void> {
  const target = await resolveFlags(flags)
  if (hasCredentials(target)) {
    throw new UsageError(
      'The flags or the profile name a user, token or certificate, which commands would use ' +
        'instead of this login; leave it out',
    )
  }
  const url = await urlOf(target)
  if (!isConfidential(url)) throw new UsageError('A login needs a --url that starts with https://')
  // Fail before the person does any work, if the result could not be saved.
  await changeLogins((logins) => logins)
  await withHttp(target, io, async (options) => {
    const settings = await settingsAt(options, io)
    await io.err.write(`Logging in to ${url} through ${printable(settings.issuer)}\n`)
    const tokens = {
      ...(await deviceFlow(await providerOf(settings), io)),
      receivedAtMs: Date.now(),
    }
    const { principal } = await new Transport({ ...options, token: tokens.token })
      .json<Session>('/v1/session', { signal: io.stopped })
      .catch((error: unknown) => {
        throw hasStatus(error, 401)
          ? new OperatingError('refused', notAccepted(tokens, printable(error.detail)))
          : error
      })
    const addresses = [httpAddress(url), ...(await acceptingBrokers(target, tokens, io))]
    // A replaced login is not revoked: a provider may end all tokens of the person's grant.
    await changeLogins((logins) => [
      ...logins.filter((login) => !overlaps(login, addresses)),
      { id: crypto.randomUUID(), addresses, settings, tokens },
    ])
    if (tokens.refreshToken === undefined) {
      const minutes = Math.ceil(tokens.lifetimeMs / 60_000)
      await io.err.write(`note: the provider sent no refresh token, so this lasts ${minutes} min\n`)
    }
    await io.out.write(`Logged in as ${principal} at ${addresses.join(', ')}\n`)
  })
}

async function settingsAt(options: ConnectOptions, io: Io): Promise<SignOnSettings> {
  const refusal = (reason: string): OperatingError =>
    new OperatingError('refused', `Cannot log in at ${options.url}: ${reason}`)
  const { issuer, device } = await new Transport(options)
    .json<{ issuer: string; device: object | null }>('/v1/sign-on', { signal: io.stopped })
    .catch((error: unknown) => {
      throw hasStatus(error, 404) ? refusal('its auth settings have no signOn') : error
    })
  if (device === null) throw refusal('its client has a secret, so set signOn.deviceClientId')
  const { data } = SIGN_ON.safeParse({ ...device, issuer })
  if (data === undefined) throw refusal("its signOn is invalid; use the server's release")
  return data
}

async function acceptingBrokers(target: Target, { token }: Tokens, io: Io): Promise<string[]> {
  const { bootstrap, hasBootstrap } = target
  const { tls } = target.security
  try {
    if (hasBootstrap !== true) throw new UsageError('Add --bootstrap for all others')
    if (!tls && !bootstrap.every((address) => isConfidential(`http://${addressText(address)}`))) {
      throw new UsageError('A Kafka port needs --tls or --tls-ca')
    }
    const login = () => Promise.resolve({ mechanism: 'OAUTHBEARER', token } as const)
    await withClient({ bootstrap, security: { tls, login } }, io, (client) => client.metadata([]))
    return kafkaAddresses(bootstrap, tls)
  } catch (error) {
    io.stopped.throwIfAborted()
    const reason =
      error instanceof DisabledMechanismError
        ? `${error.finding}; add it to the brokers' sasl.enabled.mechanisms`
        : (error as Error).message
    await io.err.write(`note: only commands that use HTTP get this login. ${reason}\n`)
    return []
  }
}

/** Forgets logins, and then revokes them. Throws if a provider has not confirmed that. */
export async function logOut(flags: ClientFlags & { readonly all?: true }, io: Io): Promise<void> {
  const target = await resolveFlags(flags)
  const addresses = kafkaAddresses(target.bootstrap, target.security.tls)
  const { url, hasBootstrap, security } = target
  if (url !== undefined && hasBootstrap !== true) addresses.length = 0
  if (url !== undefined || hasBootstrap !== true || security.tls !== undefined) {
    addresses.push(httpAddress(await urlOf(target)))
  }
  if ((await readLogins()).length === 0) return io.out.write('You are not logged in\n')
  let ended: SavedLogin[] = []
  const others = await changeLogins((logins) => {
    ended = logins.filter((login) => flags.all === true || overlaps(login, addresses))
    return logins.filter((login) => !ended.includes(login))
  })
  if (ended.length === 0) {
    const urls = others.map((login) => login.addresses[0]).join(', ')
    throw new UsageError(`You are logged in only at ${urls}; pass that as --url, or --all`)
  }
  const failures: string[] = []
  for (const { addresses, settings, tokens } of ended) {
    await io.out.write(`Logged out of ${addresses.join(', ')}\n`)
    if (tokens.refreshToken === undefined) continue
    try {
      if (await revoke(await providerOf(settings), tokens.refreshToken)) continue
      await io.err.write('note: the provider cannot revoke tokens, so a copy would stay valid\n')
    } catch (error) {
      failures.push((error as Error).message)
    }
  }
  if (failures.length === 0) return
  const text = 'The refresh token is deleted but not revoked, so end the session at the provider'
  throw new OperatingError('refused', [text, ...failures].join('. '))
}
