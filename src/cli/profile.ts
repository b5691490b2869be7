// Turns the connection flags and the profile into addresses and credentials. A profile is a YAML
// file whose keys are the names of the flags. Flags override it, and its paths are relative to it.
// Secrets come only from files, because other users of a machine can read a command line.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { UsageError } from '../base/errors.ts'
import type { ClientSecurity } from '../manage/client/dialer.ts'
import type { ClientTls } from '../manage/client/dial.ts'
import { kafkaAddresses, SAVED_LOGIN_REFUSED, savedToken } from './sign-on/saved.ts'
import { readSecret, readText } from '../manage/text-files.ts'
import { hostPort } from '../manage/host-port.ts'
import { oneOf } from './values.ts'
import type { Address } from '../ports/network.ts'

/** Flags of every client command. */
export interface ClientFlags {
  readonly bootstrap?: string
  /** Only the table commands use HTTP. */
  readonly url?: string
  readonly profile?: string
  readonly tls?: boolean
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly user?: string
  readonly passwordFile?: string
  readonly mechanism?: string
  readonly tokenId?: string
  readonly tokenFile?: string
}

/** The addresses of a cluster and the credentials for it. */
export interface Target {
  readonly bootstrap: readonly Address[]
  /** False if `bootstrap` is the default. */
  readonly hasBootstrap?: boolean
  readonly url?: string | undefined
  readonly security: ClientSecurity
}

const PROFILE_KEYS: ReadonlyMap<string, keyof ClientFlags> = new Map([
  ['bootstrap', 'bootstrap'],
  ['url', 'url'],
  ['tls', 'tls'],
  ['tls-ca', 'tlsCa'],
  ['tls-cert', 'tlsCert'],
  ['tls-key', 'tlsKey'],
  ['user', 'user'],
  ['password-file', 'passwordFile'],
  ['mechanism', 'mechanism'],
  ['token-id', 'tokenId'],
  ['token-file', 'tokenFile'],
] as const)
const PATH_KEY = /^tls-|-file$/
const LOGIN_FLAGS: readonly string[] = ['user', 'passwordFile', 'mechanism', 'tokenId', 'tokenFile']
const SCRAM = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const

/** Whether the target has an identity, which then takes precedence over a saved login. */
export const hasCredentials = ({ security }: Target): boolean =>
  (security.login ?? security.tls?.cert) !== undefined

/** Like `resolveFlags`, but falls back to the login that is saved for the bootstrap brokers. */
export async function resolveTarget(given: ClientFlags): Promise<Target> {
  const target = await resolveFlags(given)
  if (hasCredentials(target)) return target
  const { tls } = target.security
  const token = await savedToken(kafkaAddresses(target.bootstrap, tls))
  if (token === null) return target
  const login = async () => ({ mechanism: 'OAUTHBEARER', token: await token() }) as const
  return { ...target, security: { tls, login, rejection: SAVED_LOGIN_REFUSED } }
}

/** Reads the profile and the files that it or the flags name. Throws UsageError. */
export async function resolveFlags(given: ClientFlags): Promise<Target> {
  const flags = { ...(await readProfile(given)), ...given }
  const addresses = (flags.bootstrap ?? '127.0.0.1:9092').split(',')
  return {
    bootstrap: addresses.map((address) => hostPort(address.trim(), '--bootstrap')),
    hasBootstrap: flags.bootstrap !== undefined,
    url: flags.url,
    security: { tls: await readTls(flags), login: await readLogin(flags) },
  }
}

/** Returns the connection flags as arguments for a suggested command. */
export function connectionArguments(flags: ClientFlags): string[] {
  return [['profile', 'profile'] as const, ...PROFILE_KEYS].flatMap(([key, flag]) => {
    const value = flags[flag]
    if (typeof value === 'string') return [`--${key}`, value]
    return value === true ? [`--${key}`] : []
  })
}

async function readProfile(given: ClientFlags): Promise<ClientFlags> {
  const path = given.profile ?? ''
  if (path === '') return {}
  const { parseDocument, isMap } = await import('yaml')
  const document = parseDocument(await readText(path, '--profile'), { schema: 'failsafe' })
  // The parser's message quotes the file, which could be a secret that was passed by mistake.
  if (document.errors.length > 0 || !isMap(document.contents)) {
    throw new UsageError(`The profile ${path} must be YAML, with lines such as 'user: alice'`)
  }
  // Another identity on the command line must not be combined with the profile's secret.
  const hasLogin = (given.user ?? given.tokenId ?? given.tokenFile ?? given.tlsCert) !== undefined
  const flags: Record<string, string | boolean> = {}
  for (const [key, value] of Object.entries(document.toJS() as Record<string, unknown>)) {
    const flag = PROFILE_KEYS.get(key)
    if (flag === undefined) {
      const keys = [...PROFILE_KEYS.keys()].join(', ')
      throw new UsageError(`The profile ${path} has the unknown key '${key}'; use ${keys}`)
    }
    const text = Array.isArray(value) && key === 'bootstrap' ? value.join(',') : value
    if (typeof text !== 'string' || text === '') {
      throw new UsageError(`The profile ${path} needs one value for '${key}'`)
    }
    if (hasLogin && LOGIN_FLAGS.includes(flag)) continue
    if (given.tlsCert !== undefined && flag === 'tlsKey') continue
    if (key === 'tls') flags[flag] = oneOf(['true', 'false'], text, `'tls' in ${path}`) === 'true'
    else flags[flag] = PATH_KEY.test(key) ? resolve(dirname(path), text) : text
  }
  return flags
}

async function readTls(flags: ClientFlags): Promise<ClientTls | undefined> {
  const { tlsCa, tlsCert, tlsKey } = flags
  if (flags.tls !== true && (tlsCa ?? tlsCert ?? tlsKey) === undefined) return undefined
  const trust = tlsCa === undefined ? {} : { ca: (await readCertificate(tlsCa, '--tls-ca')).pem }
  if (tlsCert === undefined) {
    if (tlsKey !== undefined) throw new UsageError('--tls-key requires --tls-cert')
    return trust
  }
  const { pem, certificate } = await readCertificate(tlsCert, '--tls-cert')
  const key = tlsKey === undefined ? pem : await readText(tlsKey, '--tls-key')
  if (!isKeyOf(certificate, key)) {
    throw new UsageError(`--tls-key must be the unencrypted PEM key of the certificate ${tlsCert}`)
  }
  // A broker rejects such a certificate without a reason, so the client checks it first.
  const { validFrom, validTo } = certificate
  if (Date.now() < Date.parse(validFrom) || Date.now() > Date.parse(validTo)) {
    throw new UsageError(
      `The certificate ${tlsCert} is valid only from ${validFrom} to ${validTo}; ` +
        "run 'stratalog secure renew', or correct this machine's clock",
    )
  }
  return { ...trust, cert: pem, key }
}

async function readCertificate(
  path: string,
  flag: string,
): Promise<{ readonly pem: string; readonly certificate: X509Certificate }> {
  const pem = await readText(path, flag)
  try {
    const first = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/.exec(pem)
    return { pem, certificate: new X509Certificate(first?.[0] ?? '') }
  } catch (cause) {
    throw new UsageError(`${flag} takes a PEM certificate, and ${path} holds none`, { cause })
  }
}

function isKeyOf(certificate: X509Certificate, pem: string): boolean {
  try {
    const key = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]+-----/.exec(pem)
    return certificate.checkPrivateKey(createPrivateKey(key?.[0] ?? ''))
  } catch {
    return false
  }
}

async function readLogin(flags: ClientFlags): Promise<ClientSecurity['login']> {
  const { user, passwordFile, tokenId, tokenFile } = flags
  const chosen = flags.mechanism?.toUpperCase()
  if ((user ?? passwordFile ?? tokenId ?? tokenFile ?? chosen) === undefined) return undefined
  if (user !== undefined && passwordFile !== undefined && (tokenId ?? tokenFile) === undefined) {
    const mechanism = oneOf([...SCRAM, 'PLAIN'], chosen ?? SCRAM[0], '--mechanism with --user')
    const password = await secretSource(passwordFile, '--password-file')
    return async () => ({ mechanism, user, password: await password() })
  }
  if (tokenFile === undefined || (user ?? passwordFile) !== undefined) {
    throw new UsageError(
      'Log in with --user and --password-file, with --token-id and --token-file ' +
        '(a delegation token), or with --token-file alone (OAuth)',
    )
  }
  const token = await secretSource(tokenFile, '--token-file')
  if (tokenId === undefined) {
    const mechanism = oneOf(['OAUTHBEARER'], chosen ?? 'OAUTHBEARER', '--mechanism with a token')
    return async () => ({ mechanism, token: await token() })
  }
  const mechanism = oneOf(SCRAM, chosen ?? SCRAM[0], '--mechanism with --token-id')
  return async () => ({ mechanism, user: tokenId, password: await token(), isToken: true })
}

/** Rereads a regular file for every login, so that a long command survives a rotation. */
async function secretSource(path: string, flag: string): Promise<() => Promise<string>> {
  let secret = await readSecret(path, flag)
  const isFile = (await stat(path)).isFile()
  return async () => {
    // The file may be missing or empty while it is being replaced.
    if (isFile) secret = await readSecret(path, flag).catch(() => secret)
    return secret
  }
}
