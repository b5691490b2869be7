// Tests how documented provider errors map for a create-if-absent put and for a read. SDK and fetch
// adapters must agree. `exists` and `missing` are definitive, `retry` is transient, and `refused`
// needs an operator. `locked` and `offline` concern one object.
import { createServer, type Server } from 'node:http'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openAzureStore } from '../../adapters/object-store/azure.ts'
import { openFetchAzureStore } from '../../adapters/object-store/fetch-azure.ts'
import { openFetchGcsStore } from '../../adapters/object-store/fetch-gcs.ts'
import { openFetchS3Store } from '../../adapters/object-store/fetch-s3.ts'
import { openGcsStore } from '../../adapters/object-store/gcs.ts'
import { openR2Store, type R2Binding } from '../../adapters/object-store/r2.ts'
import { openS3Store } from '../../adapters/object-store/s3.ts'
import { OperatingError, BarredError } from '../../src/base/errors.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'

type Row = readonly [status: number, code: string, put: string, get: string]

/** The server's response to every request. */
let answer: { status: number; headers?: Record<string, string>; body: string }
let requests = 0
let server: Server
let endpoint: string

beforeAll(async () => {
  server = createServer((request, response) => {
    requests++
    request.resume().on('end', () => {
      response.writeHead(answer.status, { 'content-type': 'application/xml', ...answer.headers })
      response.end(request.method === 'HEAD' ? undefined : answer.body)
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  endpoint = `http://127.0.0.1:${String(typeof address === 'object' ? address?.port : 0)}`
})
afterAll(() => new Promise((resolve) => server.close(resolve).closeAllConnections()))

async function outcomeOf(task: Promise<object | null>): Promise<string> {
  try {
    const result = await task
    if (result === null) return 'missing'
    return 'outcome' in result ? String(result.outcome) : 'found'
  } catch (error) {
    if (error instanceof BarredError) return error.bar
    return error instanceof OperatingError ? error.kind : String(error)
  }
}

async function check(store: ObjectStore, [, , put, get]: Row): Promise<void> {
  try {
    const absent = { condition: { kind: 'absent' } } as const
    const outcomes = [
      await outcomeOf(store.put('k', new Uint8Array(3), absent)),
      await outcomeOf(store.get('k')),
    ]
    expect(outcomes).toEqual([put, get])
  } finally {
    await store.close()
  }
}

const S3: readonly Row[] = [
  [412, 'PreconditionFailed', 'exists', 'refused'],
  // This request wrote nothing, and the competing one may also have failed.
  [409, 'ConditionalRequestConflict', 'retry', 'retry'],
  [409, 'OperationAborted', 'retry', 'retry'],
  [400, 'RequestTimeout', 'retry', 'retry'],
  [400, 'IncompleteBody', 'retry', 'retry'],
  [400, 'BadDigest', 'retry', 'retry'],
  [400, 'ThrottlingException', 'retry', 'retry'],
  [307, 'TemporaryRedirect', 'retry', 'retry'],
  [429, 'TooManyRequests', 'retry', 'retry'],
  [500, 'InternalError', 'retry', 'retry'],
  [503, 'SlowDown', 'retry', 'retry'],
  [503, 'ServiceUnavailable', 'retry', 'retry'],
  [403, 'QuotaExceeded', 'retry', 'retry'],
  [507, 'XMinioStorageFull', 'retry', 'retry'],
  [404, 'NoSuchKey', 'refused', 'missing'],
  [404, 'NoSuchBucket', 'refused', 'refused'],
  [301, 'PermanentRedirect', 'refused', 'refused'],
  [400, 'AuthorizationHeaderMalformed', 'refused', 'refused'],
  [400, 'ExpiredToken', 'refused', 'refused'],
  [400, 'EntityTooLarge', 'refused', 'refused'],
  [400, 'KMS.DisabledException', 'refused', 'refused'],
  [403, 'AccessDenied', 'refused', 'refused'],
  [403, 'InvalidObjectState', 'offline', 'offline'],
  [403, 'RequestTimeTooSkewed', 'refused', 'refused'],
  [405, 'MethodNotAllowed', 'refused', 'refused'],
  [501, 'NotImplemented', 'refused', 'refused'],
]

const AZURE: readonly Row[] = [
  [409, 'BlobAlreadyExists', 'exists', 'refused'],
  [412, 'ConditionNotMet', 'exists', 'refused'],
  // Returned for a SAS that allows Create but not Write.
  [403, 'UnauthorizedBlobOverwrite', 'exists', 'refused'],
  [412, 'LeaseIdMissing', 'refused', 'refused'],
  [409, 'ContainerBeingDeleted', 'retry', 'retry'],
  [409, 'AccountBeingCreated', 'retry', 'retry'],
  [400, 'Md5Mismatch', 'retry', 'retry'],
  [500, 'OperationTimedOut', 'retry', 'retry'],
  [500, 'InternalError', 'retry', 'retry'],
  [503, 'ServerBusy', 'retry', 'retry'],
  [404, 'BlobNotFound', 'refused', 'missing'],
  [404, 'ContainerNotFound', 'refused', 'refused'],
  [409, 'BlobImmutableDueToPolicy', 'locked', 'locked'],
  [409, 'BlobArchived', 'offline', 'offline'],
  [409, 'InvalidBlobType', 'refused', 'refused'],
  [409, 'BlobOperationNotSupported', 'refused', 'refused'],
  [401, 'InvalidAuthenticationInfo', 'refused', 'refused'],
  [403, 'AuthenticationFailed', 'refused', 'refused'],
  [403, 'AuthorizationPermissionMismatch', 'refused', 'refused'],
  [403, 'KeyBasedAuthenticationNotPermitted', 'refused', 'refused'],
  [403, 'AccountIsDisabled', 'refused', 'refused'],
]

const GCS: readonly Row[] = [
  [412, 'conditionNotMet', 'exists', 'refused'],
  // A 412 that does not mean the object exists.
  [412, 'orgPolicyConstraintFailed', 'refused', 'refused'],
  [408, 'uploadBrokenConnection', 'retry', 'retry'],
  [409, 'conflict', 'retry', 'retry'],
  [429, 'rateLimitExceeded', 'retry', 'retry'],
  [403, 'rateLimitExceeded', 'retry', 'retry'],
  [403, 'quotaExceeded', 'retry', 'retry'],
  [499, 'clientClosedRequest', 'retry', 'retry'],
  [500, 'backendError', 'retry', 'retry'],
  [503, 'backendError', 'retry', 'retry'],
  [504, 'gatewayTimeout', 'retry', 'retry'],
  [404, 'notFound', 'refused', 'missing'],
  [400, 'invalid', 'refused', 'refused'],
  [401, 'authError', 'refused', 'refused'],
  [403, 'forbidden', 'refused', 'refused'],
  [403, 'retentionPolicyNotMet', 'locked', 'locked'],
  [403, 'accountDisabled', 'refused', 'refused'],
  [413, 'uploadTooLarge', 'refused', 'refused'],
]

const R2: readonly Row[] = [
  [10031, 'PreconditionFailed', 'exists', 'refused'],
  [10001, 'InternalError', 'retry', 'retry'],
  [10013, 'IncompleteBody', 'retry', 'retry'],
  [10037, 'BadDigest', 'retry', 'retry'],
  [10043, 'ServiceUnavailable', 'retry', 'retry'],
  [10054, 'ClientDisconnect', 'retry', 'retry'],
  [10058, 'TooManyRequests', 'retry', 'retry'],
  [10003, 'AccessDenied', 'refused', 'refused'],
  [10006, 'NoSuchBucket', 'refused', 'refused'],
  [10042, 'NotEntitled', 'refused', 'refused'],
  [10069, 'ObjectLockedByBucketPolicy', 'locked', 'locked'],
  [100100, 'EntityTooLarge', 'refused', 'refused'],
]

const keys = { accessKeyId: 'a', secretAccessKey: 's' }
const s3 = (): { bucket: string; region: string; endpoint: string } => ({
  bucket: 'bucket',
  region: 'us-east-1',
  endpoint,
})
const azure = (): Parameters<typeof openAzureStore>[0] => ({
  account: 'a',
  container: 'c',
  endpoint,
  credentials: { kind: 'sas', sas: 'sig=x' },
})

describe.each([
  ['the SDK', () => openS3Store({ ...s3(), pathStyle: true, credentials: keys })],
  ['fetch', async () => openFetchS3Store({ ...s3(), ...keys })],
] as const)('S3 by %s', (_way, open) => {
  test.each(S3)('says %i %s: a put is %s, a read %s', async (...row) => {
    answer = { status: row[0], body: `<Error><Code>${row[1]}</Code></Error>` }
    await check(await open(), row)
  })

  test('deletes all pages before it names a locked object, and stops at other errors', async () => {
    const keys = Array.from({ length: 1002 }, (_, index) => `k${String(index)}`)
    const store = await open()
    for (const [text, error, count] of [
      ['protected by object lock', { bar: 'locked', message: expect.stringContaining('/k7:') }, 2],
      ['denied', { message: expect.stringContaining('s3:DeleteObject') }, 1],
    ] as const) {
      const failed = `<Key>k7</Key><Code>AccessDenied</Code><Message>It is ${text}.</Message>`
      answer = { status: 200, body: `<DeleteResult><Error>${failed}</Error></DeleteResult>` }
      requests = 0
      await expect(store.delete(keys)).rejects.toMatchObject(error)
      expect(requests).toBe(count)
    }
    await store.close()
  })
})

describe.each([
  ['the SDK', () => openAzureStore(azure())],
  ['fetch', () => openFetchAzureStore(azure())],
] as const)('Azure by %s', (_way, open) => {
  test.each(AZURE)('says %i %s: a put is %s, a read %s', async (...row) => {
    const [status, code] = row
    const body = `<?xml version="1.0"?><Error><Code>${code}</Code></Error>`
    answer = { status, headers: { 'x-ms-error-code': code }, body }
    await check(open(), row)
  })

  test('asks for every deletion before it reports a lock', async () => {
    answer = { status: 409, headers: { 'x-ms-error-code': 'BlobImmutableDueToPolicy' }, body: '' }
    const store = open()
    requests = 0
    const keys = Array.from({ length: 20 }, (_, index) => `k${String(index)}`)
    await expect(store.delete(keys)).rejects.toMatchObject({ bar: 'locked' })
    expect(requests).toBe(20)
    await store.close()
  })

  test('reports access denied when a create-only SAS overwrites a blob', async () => {
    const code = 'UnauthorizedBlobOverwrite'
    answer = { status: 403, headers: { 'x-ms-error-code': code }, body: '' }
    const store = open()
    for (const options of [{ condition: { kind: 'match', token: 't' } }, {}] as const) {
      await expect(store.put('k', new Uint8Array(3), options)).rejects.toMatchObject({
        kind: 'refused',
        message: expect.stringContaining('the permission Write'),
      })
    }
    await store.close()
  })
})

describe.each([
  ['the SDK', () => openGcsStore({ bucket: 'b', endpoint, isAnonymous: true })],
  ['fetch', async () => openFetchGcsStore({ bucket: 'b', endpoint })],
] as const)('Google by %s', (_way, open) => {
  test.each(GCS)('says %i %s: a put is %s, a read %s', async (...row) => {
    const [code, reason] = row
    const body = JSON.stringify({ error: { code, message: 'No', errors: [{ reason }] } })
    answer = { status: code, headers: { 'content-type': 'application/json' }, body }
    await check(await open(), row)
  })

  test("takes a proxy's 308 for a redirect, and not for a success", async () => {
    answer = { status: 308, headers: { location: '/elsewhere' }, body: 'Moved' }
    const store = await open()
    const elsewhere = { kind: 'refused', message: expect.stringContaining('is elsewhere') }
    await expect(store.delete(['k'])).rejects.toMatchObject(elsewhere)
    await expect(store.get('k')).rejects.toMatchObject(elsewhere)
    await expect(store.put('k', new Uint8Array(3))).rejects.toMatchObject(elsewhere)
    await store.close()
  })
})

describe('R2 by its binding', () => {
  test.each(R2)('says %i %s: a put is %s, a read %s', async (...row) => {
    const fail = (): Promise<never> => Promise.reject(new Error(`r2: No. (${row[0]})`))
    const binding: Partial<R2Binding> = { put: fail, get: fail, head: fail }
    await check(openR2Store(binding as R2Binding, 'bucket'), row)
  })
})
