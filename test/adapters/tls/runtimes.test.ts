// Each client, on each runtime, must send its secrets to the servers with a valid certificate, and
// not one byte to the others. A client has its own process, so that no other protects it.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import { createServer } from 'node:tls'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { KeyedCertificate } from '../../../src/manage/secure/certificates.ts'
import { authority, DAY_MS, Folder, forgedVersion1 } from '../../security/tls/support.ts'
import { HOST, issue, parsed, signed } from '../../security/tls/support.ts'

vi.setConfig({ testTimeout: 120_000 })
const folder = new Folder()
afterAll(() => folder.remove())

const chain = (own: KeyedCertificate, ...rest: KeyedCertificate[]): KeyedCertificate => ({
  key: own.key,
  cert: [own, ...rest].map(({ cert }) => cert).join('\n'),
})
const below = async (issuer: KeyedCertificate, ...rest: KeyedCertificate[]) =>
  chain(await issue('server', issuer), issuer, ...rest)

async function asVersion1(own: KeyedCertificate): Promise<KeyedCertificate> {
  const certificate = parsed(own)
  certificate.version = 0
  delete certificate.extensions
  return { key: own.key, cert: await signed(certificate, own.key) }
}

function openssl(name: string, flags: string, issuer?: KeyedCertificate): KeyedCertificate {
  const by = issuer ? ['-CA', folder.write('issuer.pem', issuer.cert + issuer.key)] : []
  const line = `req -x509 -nodes -subj /CN=${name} -keyout key -out cert ${flags}`
  execFileSync('openssl', [...line.split(' '), ...by], { cwd: folder.path, stdio: 'pipe' })
  const read = (file: string): string => readFileSync(join(folder.path, file), 'utf8')
  return { cert: read('cert'), key: read('key') }
}

const EC = '-newkey ec -pkeyopt ec_paramgen_curve:P-256'
const NAMED = `${EC} -addext subjectAltName=DNS:localhost`
const LEAF = `${NAMED} -addext basicConstraints=CA:FALSE`
const PSS = '-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest'

const ca = await authority('ca', null)
const rsa = openssl('rsa', '-newkey rsa:2048')
const p384 = openssl('p384', EC.replace('256', '384'))
const p521 = openssl('p521', EC.replace('256', '521'))
const ed25519 = openssl('ed25519', '-newkey ed25519')
const pinned = openssl('localhost', NAMED)
const oldRoot = await asVersion1(await authority('old', null))
const stranger = await authority('ca', null)
const forgedIssuer = await asVersion1(await authority('issuing', ca))
const LONG = '-newkey rsa:4608 -pkeyopt rsa_keygen_primes:4'
const long = openssl('long', LONG)
/** Deno cannot check its signature, so it is listed beside its CA. */
const listed = openssl('listed', `${LEAF} ${PSS}`, long)
const anchors = chain(ca, rsa, long, p384, p521, ed25519, pinned, listed, oldRoot)
const caFile = folder.write('ca.pem', anchors.cert)
const limited = (extension: string) => openssl('issuing', `${EC} -addext ${extension}`, rsa)
const last = limited('basicConstraints=CA:TRUE,pathlen:0')
const padding = await asVersion1(await authority('issuing', { ...rsa, key: ca.key }))

const VALID = {
  direct: await issue('server', ca),
  'with an issuing CA': await below(await authority('issuing', ca), ca),
  'with a surplus certificate': chain(await issue('server', ca), forgedIssuer),
  'of a version 1 root': await below(oldRoot),
  rsa: openssl('server', LEAF, rsa),
  'rsa with SHA-512': openssl('server', `${LEAF} -sha512`, rsa),
  pss: openssl('server', `${LEAF} ${PSS}`, rsa),
  p384: openssl('server', `${LEAF} -sha384`, p384),
  p521: openssl('server', `${LEAF} -sha512`, p521),
  'p521 with SHA-256': openssl('server', `${LEAF} -sha256`, p521),
  'long rsa': openssl('server', LEAF, long),
  'long rsa with SHA-384': openssl('server', `${LEAF} -sha384`, long),
  ed25519: openssl('server', LEAF, ed25519),
  pinned,
  listed,
}
const INVALID = {
  'forged version 1': await forgedVersion1(ca),
  'forged version 1 with its CA': chain(await forgedVersion1(ca), ca),
  'self-signed version 1': await asVersion1(await authority('localhost', null)),
  'of a forged version 1 issuer': await below(forgedIssuer),
  'of a namesake': await below(stranger),
  'of a namesake, padded': await below(stranger, forgedIssuer),
  'of a namesake with long rsa, padded': chain(
    openssl('server', LEAF, openssl('long', LONG)),
    forgedIssuer,
  ),
  'of a namesake with p521, padded': chain(
    openssl('server', LEAF, openssl('p521', EC.replace('256', '521'))),
    forgedIssuer,
  ),
  'of a server, padded': await below(await issue('issuing', ca), forgedIssuer),
  'too deep, padded': await below(await authority('deep', last), last, padding),
  'outside its names, padded': await below(
    limited('nameConstraints=critical,permitted;DNS:example.test'),
    padding,
  ),
  'for clients, padded': chain(await issue('localhost', ca, { hosts: [] }), forgedIssuer),
  'of an issuer that may not sign': await below(limited('keyUsage=critical,digitalSignature')),
  expired: await issue('server', ca, { notAfterMs: Date.now() - DAY_MS }),
  misnamed: await issue('server', ca, { hosts: ['example.test'] }),
}

/** Returns the names of the servers that received data. */
async function reached(command: string, kind: string, trust: object): Promise<string[]> {
  const names = new Set<string>()
  // On a busy machine, a process's first handshake can outlast the one second that Redis gets.
  const servers = Object.entries({ first: VALID.direct, ...VALID, ...INVALID }).map(([name, own]) =>
    createServer(own, (socket) => {
      socket.on('error', () => undefined).once('data', () => names.add(name) && socket.destroy())
    }).listen(0, HOST),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const [runtime = '', ...flags] = command.split(' ')
  const ports = servers.map((server) => String((server.address() as AddressInfo).port))
  const env = {
    PATH: process.env['PATH'],
    HOME: folder.path,
    DENO_NO_UPDATE_CHECK: '1',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_MAX_ATTEMPTS: '1',
    AWS_ROLE_ARN: 'arn:aws:iam::111122223333:role/dummy',
    AWS_WEB_IDENTITY_TOKEN_FILE: folder.write('token', 'dummy'),
    GCLOUD_PROJECT: 'dummy',
    METADATA_SERVER_DETECTION: 'none',
    ...trust,
  }
  const child = spawn(
    join(import.meta.dirname, '../../../node_modules/.bin', runtime),
    [...flags, join(import.meta.dirname, 'clients.ts'), kind, ...ports],
    { env, stdio: ['pipe', 'inherit', 'inherit'] },
  )
  const exit = once(child, 'exit')
  onTestFinished(async () => {
    child.stdin.end()
    for (const server of servers) server.close()
    await exit
  })
  const ends = servers.map(
    (server) => new Promise((end) => server.on('connection', (it: Socket) => it.on('close', end))),
  )
  await Promise.race([Promise.all(ends), exit])
  expect(child.exitCode).toBeNull()
  names.delete('first')
  return [...names].sort()
}

const ALL = Object.keys(VALID).sort()

/** Deno takes a CA as a server's own certificate only from a list that node:tls was given. */
const ISSUED = ALL.filter((name) => name !== 'pinned')
/** Deno's fetch ignores a CA's key usage, and shows no chain that a guard could check. */
const FETCHED = [...ISSUED, 'of an issuer that may not sign'].sort()

describe.each(['node', 'deno run -A', 'bun'])('%s', (command) => {
  test.each(['s3', 'azure', 'gcs', 'kms', 'sts', 'redis', 'cli'])(
    'the %s client reaches exactly the valid servers',
    async (kind) => {
      const names = await reached(command, kind, { NODE_EXTRA_CA_CERTS: caFile })
      expect(names).toEqual(command.startsWith('deno') && kind === 'kms' ? FETCHED : ALL)
    },
  )
})

test.each([
  ['--cert', ` --cert ${caFile}`, {}],
  ['DENO_CERT', '', { DENO_CERT: caFile }],
  ["the system's store", '', { DENO_TLS_CA_STORE: 'system', SSL_CERT_FILE: caFile }],
])('Deno still takes a private CA from %s', async (_, flags, trust) => {
  expect(await reached(`deno run -A${flags}`, 's3', trust)).toEqual(ISSUED)
})
