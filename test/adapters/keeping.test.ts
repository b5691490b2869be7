// Tests the requests of `keep` that no emulator checks, against a server that plays a script. The
// requests to Google are also compared with those of its SDK, which the adapter bypasses.
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { Storage } from '@google-cloud/storage'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openObjectStore } from '../../adapters/object-store/open.ts'
import type { KeepAction, Keeping } from '../../src/ports/keeping.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'

interface Reply {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | object
}

interface Heard {
  /** The method and the decoded path. */
  readonly call: string
  readonly query: Readonly<Record<string, string>>
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

const UNTIL = new Date('2100-01-01T00:00:00Z')
const LOCK = { kind: 'lock', mode: 'compliance', untilMs: UNTIL.getTime() } as const
const THAW = { kind: 'thaw', days: 3, isUrgent: false } as const
const REVIVE = { kind: 'revive', version: '1' } as const
const moveTo = (storageClass: string): KeepAction => ({ kind: 'move', storageClass })

let script: Reply[] = []
let heard: Heard[] = []
let endpoint = ''
let store: ObjectStore
const server = createServer((request, response) => {
  void text(request).then((body) => {
    const { pathname, searchParams } = new URL(request.url ?? '', endpoint)
    const call = `${request.method ?? ''} ${decodeURIComponent(pathname)}`
    heard.push({ call, query: Object.fromEntries(searchParams), headers: request.headers, body })
    const { status = 200, headers, body: told = '' } = script.shift() ?? { status: 418 }
    const type = typeof told === 'string' ? 'application/xml' : 'application/json'
    response.writeHead(status, { 'content-type': type, ...headers })
    response.end(typeof told === 'string' ? told : JSON.stringify(told))
  })
})
beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  endpoint = `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`
})
afterAll(() => new Promise((resolve) => server.close(resolve).closeAllConnections()))

function using(url: string, environment: Readonly<Record<string, string>>): void {
  beforeAll(async () => {
    store = await openObjectStore(`${url}endpoint=${endpoint}`, environment)
  })
  afterAll(() => store.close())
}

/** Runs a task, which must send exactly one request for each reply. */
async function play<T>(task: () => T, ...replies: Reply[]): Promise<Awaited<T>> {
  ;[script, heard] = [[...replies], []]
  try {
    return await task()
  } finally {
    expect(heard).toHaveLength(replies.length)
  }
}
const keep = (action: KeepAction, ...replies: Reply[]): Promise<Keeping | null | undefined> =>
  play(() => store.keep?.('k', action), ...replies)

describe('keep() on S3', () => {
  using('s3://b?pathStyle=true&', { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 's' })
  const head = (headers: Reply['headers'] = {}): Reply => ({
    headers: { etag: '"e"', 'x-amz-version-id': '1', ...headers },
  })
  const inClass = (name: string, more = {}): Reply => head({ 'x-amz-storage-class': name, ...more })
  const error = (status: number, code: string): Reply => ({
    status,
    body: `<Error><Code>${code}</Code></Error>`,
  })
  const DENIED = error(403, 'AccessDenied')
  const copied = { headers: { 'x-amz-version-id': '2' }, body: '<CopyObjectResult/>' }
  const locked = {
    'x-amz-object-lock-mode': 'COMPLIANCE',
    'x-amz-object-lock-retain-until-date': UNTIL.toISOString(),
  }

  it('copies only the unchanged object, and needs no right to delete the old version', async () => {
    const moved = await keep(moveTo('GLACIER_IR'), head(), copied, DENIED, inClass('GLACIER_IR'))
    expect(moved?.storageClass).toBe('GLACIER_IR')
    expect(heard[1]?.headers).toMatchObject({
      'if-match': 'e',
      'x-amz-copy-source-if-match': '"e"',
    })
    expect(heard[2]).toMatchObject({ call: 'DELETE /b/k', query: { versionId: '1' } })
  })

  it('deletes nothing if the copy has lost a race or has made no new version', async () => {
    const move = moveTo('GLACIER_IR')
    expect(await keep(move, head(), error(404, 'NoSuchKey'))).toBe(null)
    const lost = keep(move, head(), error(412, 'PreconditionFailed'))
    await expect(lost).rejects.toMatchObject({ kind: 'retry' })
    await keep(
      move,
      head(),
      { ...copied, headers: { 'x-amz-version-id': '1' } },
      inClass('GLACIER_IR'),
    )
  })

  it('refuses to copy more than 5 GiB, and names a missing right', async () => {
    const large = head({ 'content-length': String(5 * 2 ** 30 + 1) })
    await expect(keep(moveTo('GLACIER'), large)).rejects.toThrow('at most 5 GiB')
    await expect(keep(LOCK, head(), DENIED)).rejects.toThrow('s3:PutObjectRetention')
    await expect(keep(LOCK, head(), {}, head())).rejects.toThrow('s3:GetObjectRetention')
  })

  it('reads tags only of a locked object that is not cold, and only if it may', async () => {
    await keep({ kind: 'inspect' }, inClass('GLACIER_IR', locked))
    expect(await keep({ kind: 'inspect' }, head(locked), DENIED)).toHaveProperty('lock.mode')
  })

  it('returns a thawed object to STANDARD, unless it is locked', async () => {
    const thawed = { 'x-amz-restore': 'ongoing-request="false"' }
    const moved = await keep(moveTo('STANDARD'), inClass('GLACIER', thawed), copied, {}, head())
    expect(moved?.storageClass).toBe('STANDARD')
    await keep(moveTo('STANDARD'), inClass('GLACIER', { ...thawed, ...locked }), {
      body: '<Tagging/>',
    })
  })

  it('thaws for days in bulk, and an object of Intelligent-Tiering without days', async () => {
    const thawing = { 'x-amz-restore': 'ongoing-request="true"' }
    await keep(THAW, inClass('GLACIER'), { status: 202 }, inClass('GLACIER', thawing))
    expect(heard[1]?.body).toMatch(/<Days>3<.*<Tier>Bulk</)
    const asleep = { 'x-amz-archive-status': 'ARCHIVE_ACCESS' }
    const replies = [head(asleep), { status: 202 }, head({ ...asleep, ...thawing })]
    expect(await keep({ ...THAW, isUrgent: true }, ...replies)).toMatchObject({ access: 'thawing' })
    expect(heard[1]?.body).toMatch(/"><GlacierJobParameters><Tier>Standard</)
  })

  it('extends a thaw, but never shortens one', async () => {
    const until = (ms: number): Reply =>
      inClass('GLACIER', {
        'x-amz-restore': `ongoing-request="false", expiry-date="${new Date(ms).toUTCString()}"`,
      })
    const long = until(UNTIL.getTime())
    const kept = await keep(THAW, until(Date.now() + 86_400_000), {}, long)
    expect(kept?.thawedUntilMs).toBe(UNTIL.getTime())
    expect(heard[1]?.body).toContain('<Days>3<')
    await keep(THAW, long)
    await keep(moveTo('DEEP_ARCHIVE'), long)
    await keep(moveTo('STANDARD'), long, copied, {}, head())
  })

  it('thaws a hidden version in place, and then copies it to an online class', async () => {
    const offline = inClass('DEEP_ARCHIVE')
    await keep({ ...THAW, version: '1' }, offline, { status: 202 }, offline)
    expect(heard[1]).toMatchObject({ call: 'POST /b/k', query: { versionId: '1' } })
    const forged = '<Key>k</Key><VersionId>2</VersionId><IsLatest>true</IsLatest><ETag>f</ETag>'
    const versions = {
      body: `<ListVersionsResult><Version>${forged}</Version></ListVersionsResult>`,
    }
    await expect(keep(REVIVE, offline, versions, DENIED)).rejects.toMatchObject({ bar: 'offline' })
    const thawed = inClass('DEEP_ARCHIVE', {
      ...locked,
      'x-amz-restore': 'ongoing-request="false"',
    })
    await keep(REVIVE, thawed, versions, DENIED, copied, head(locked), DENIED)
    expect(heard[3]?.headers).toHaveProperty('x-amz-copy-source', 'b/k?versionId=1')
    expect(heard[3]?.headers).not.toHaveProperty('x-amz-storage-class')
  })
})

describe('keep() on Azure', () => {
  using('az://a/c?', { AZURE_STORAGE_SAS_TOKEN: 'sig=x' })
  const blob = (tier: string, more = {}): Reply => ({
    headers: { 'x-ms-access-tier': tier, ...more },
  })
  const locked = blob('Cool', {
    'x-ms-immutability-policy-mode': 'locked',
    'x-ms-immutability-policy-until-date': UNTIL.toUTCString(),
  })

  it('locks a blob, and changes its tier in place', async () => {
    const { mode, untilMs } = LOCK
    expect((await keep(LOCK, blob('Cool'), {}, locked))?.lock).toEqual({ mode, untilMs })
    expect(heard[1]?.headers).toMatchObject({ 'x-ms-immutability-policy-mode': 'locked' })
    expect(await keep(moveTo('Cold'), locked, {}, blob('Cold'))).not.toHaveProperty('markedClass')
    const unable = { status: 409, headers: { 'x-ms-error-code': 'SomeFeatureIsOff' } }
    await expect(keep(LOCK, blob('Cool'), unable)).rejects.toThrow('version-level immutability')
  })

  it('thaws to Cold, and freezes the blob again only after its days', async () => {
    const pending = blob('Archive', { 'x-ms-archive-status': 'rehydrate-pending-to-cold' })
    const thawing = await keep(THAW, blob('Archive'), { status: 204 }, { status: 202 }, pending)
    expect(thawing?.access).toBe('thawing')
    expect(heard[2]?.headers).toMatchObject({ 'x-ms-access-tier': 'Cold' })
    const [thawed, body] = [blob('Cold', { 'x-ms-tag-count': '1' }), heard[1]?.body ?? '']
    const kept = await keep(moveTo('Archive'), thawed, { body })
    expect(kept?.thawedUntilMs).toBeGreaterThan(Date.now() + THAW.days * 86_400_000)
    await keep(THAW, thawed, { body })
    await keep({ ...THAW, days: 30 }, thawed, { body }, { body }, { status: 204 }, thawed, { body })
    expect(heard[3]?.body).not.toBe(body)
    const ended = { body: body.replace(/>\d{4}-/, '>2001-') }
    await keep(moveTo('Archive'), thawed, ended, {}, blob('Archive'))
  })

  it('revives a version by one copy, with its tier and its lock', async () => {
    const copy = { status: 202, headers: { 'x-ms-copy-status': 'success' } }
    await keep(REVIVE, locked, { status: 404 }, copy, blob('Cool'), {}, locked)
    const source = `${endpoint}/c/k?sig=x&versionid=1`
    expect(heard[2]?.headers).toMatchObject({
      'x-ms-copy-source': source,
      'x-ms-access-tier': 'Cool',
    })
    expect(heard[2]?.query).toEqual({ sig: 'x' })
    await keep(
      REVIVE,
      locked,
      blob('Cool', { ...copy.headers, 'x-ms-copy-source': source }),
      locked,
    )
  })

  it('thaws a hidden version by a copy to Cold, and then reads that copy', async () => {
    const copy = { status: 202, headers: { 'x-ms-copy-status': 'success' } }
    await keep({ ...THAW, version: '1' }, blob('Archive'), { status: 404 }, copy, blob('Archive'))
    expect(heard[2]?.headers).toMatchObject({ 'x-ms-access-tier': 'Cold' })
    const source = String(heard[2]?.headers['x-ms-copy-source'])
    const made = { ...copy.headers, 'x-ms-copy-source': source, 'x-ms-version-id': '2' }
    const archived = { status: 409, headers: { 'x-ms-error-code': 'BlobArchived' } }
    const read = (...replies: Reply[]) =>
      play(() => store.get('k', { version: '1' }), archived, ...replies)
    const content = { headers: { etag: '"e"', 'content-length': '3' }, body: 'abc' }
    expect((await read(blob('Cold', made), content))?.bytes).toHaveLength(3)
    expect(heard[2]?.query).toMatchObject({ versionid: '2' })
    const other = blob('Cold', { ...made, 'x-ms-copy-source': `${source}0` })
    await expect(read(other)).rejects.toMatchObject({ bar: 'offline' })
  })

  it('lists hidden versions, with the times of their ids', async () => {
    const modified = `<Last-Modified>${UNTIL.toUTCString()}</Last-Modified>`
    const properties = `<Properties>${modified}</Properties>`
    const row = (more: string): string => `<Blob><Name>k</Name>${more}${properties}</Blob>`
    const [first, second] = ['2027-01-01T00:00:00.1234567Z', '2028-01-01T00:00:00.0000000Z']
    const rows =
      row(`<VersionId>${first}</VersionId>`) +
      row(`<VersionId>${second}</VersionId><IsCurrentVersion>true</IsCurrentVersion>`) +
      row('')
    const body = `<EnumerationResults><Blobs>${rows}</Blobs></EnumerationResults>`
    const { objects } = await play(() => store.list({ prefix: '', limit: 9, versions: true }), {
      body,
    })
    expect(heard[0]?.query).toMatchObject({ include: 'versions' })
    expect(objects.map((one) => [one.version, one.isHidden, one.modifiedMs])).toEqual([
      [first, true, Date.UTC(2027, 0)],
      [second, undefined, Date.UTC(2028, 0)],
      [undefined, undefined, UNTIL.getTime()],
    ])
  })
})

describe('keep() on GCS', () => {
  using('gs://b?', {})
  const object = (more = {}): Reply => ({ body: { name: 'k', generation: '1', ...more } })
  const retention = { mode: 'Locked', retainUntilTime: UNTIL.toISOString() }
  // Without a project and a key, the SDK would look for the machine's identity.
  const sdk = () => new Storage({ apiEndpoint: endpoint, projectId: 'p', apiKey: 'k' }).bucket('b')
  /** The SDK leaves out the API's path on a custom endpoint. */
  const essence = (at: number): object => {
    const { call = '', query, body = '' } = heard[at] ?? {}
    return { call: call.replace('/storage/v1', ''), query, body: JSON.parse(body) as unknown }
  }

  it('rewrites like the SDK, in steps, and then deletes the old generation', async () => {
    const cold = { storageClass: 'COLDLINE' }
    const steps = [
      { body: { done: false, rewriteToken: 't' } },
      { body: { done: true, rewriteToken: '', resource: cold } },
    ]
    await keep(moveTo('COLDLINE'), object(), ...steps, { status: 204 }, object(cold))
    expect(heard[2]?.query).toEqual({ ...heard[1]?.query, rewriteToken: 't' })
    expect(heard[3]).toMatchObject({
      call: 'DELETE /storage/v1/b/b/o/k',
      query: { generation: '1' },
    })
    const ours = essence(1)
    const options = { ...cold, preconditionOpts: { ifGenerationMatch: 1 } }
    await play(() => sdk().file('k', { generation: 1 }).copy('k', options), object())
    expect(ours).toEqual(essence(0))
  })

  it('tightens a lock like the SDK', async () => {
    const loose = object({ retention: { ...retention, mode: 'Unlocked' } })
    await keep(LOCK, loose, object(), object({ retention }))
    const ours = essence(1)
    const options = { overrideUnlockedRetention: true }
    await play(() => sdk().file('k').setMetadata({ retention }, options), object())
    expect(ours).toEqual(essence(0))
  })

  it.each([{ retention }, { temporaryHold: true }, { retentionExpirationTime: UNTIL }])(
    'marks an object with %o',
    async (bar) => {
      const mark = { customTime: '1971-01-01T00:00:00Z' }
      const marked = await keep(
        moveTo('ARCHIVE'),
        object(bar),
        object(),
        object({ ...bar, ...mark }),
      )
      expect(marked?.markedClass).toBe('ARCHIVE')
      expect(essence(1)).toEqual({
        call: 'PATCH /b/b/o/k',
        query: { ifGenerationMatch: '1' },
        body: mark,
      })
    },
  )

  it('finds the rules that follow marks, if it may read them', async () => {
    const rule = ['ARCHIVE', 'COLDLINE'].map((storageClass) => ({
      action: { type: 'SetStorageClass', storageClass },
      condition: { customTimeBefore: '1971-07-01' },
    }))
    const ruled = (reply: Reply) => play(() => store.ruledClasses?.(''), reply)
    expect(await ruled({ body: { lifecycle: { rule } } })).toEqual(['ARCHIVE'])
    expect(await ruled({ status: 403 })).toBe(null)
  })
})
