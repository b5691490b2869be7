// A fork's log names the topics that it inherits from, and any writer of that log can forge it.
import { expect, it, onTestFinished } from 'vitest'
import { producerOf, recordsOf, type Created } from '../../../edge/streams/log/entries.ts'
import { build } from '../../record/support.ts'
import { ADMIN, key, openFixture, ports, statusOf } from './fixture.ts'

it.each([
  ['', 'payments'],
  ['StandardAuthorizer', 'payments'],
  ['StandardAuthorizer', ['payments']],
])(
  'a forged fork reveals nothing, with authorizer "%s" and source %j',
  async (authorizer, topic) => {
    const keys = { owner: ['read', 'write', 'admin'].map((action) => `${action}:stream.own*`) }
    const stage = await openFixture({ keys, settings: { 'authorizer.class.name': authorizer } })
    onTestFinished(() => stage.close())
    if (authorizer !== '') {
      const denies = ['payments', 'stream.root'].map((resourceName) => ({
        resourceName,
        permission: 2,
      }))
      await stage.add(
        ...[{ resourceName: '*' }, ...denies].map((acl) => ({ ...acl, principal: 'User:owner' })),
      )
    }
    const [door, as] = [stage.gateway({ store: null }), key('owner')]
    const fork = (from: string) => ({ 'stream-forked-from': `/v1/stream/${from}` })
    await statusOf(door(ADMIN, 'POST /v1/topics/payments/records', { value: 'private' }))
    await statusOf(door(ADMIN, 'PUT /v1/stream/root', ['shared']))

    const { id } = (await (await door(as, 'PUT /v1/topics/stream.own')).json()) as { id: string }
    const note: Created = {
      is: 'created',
      path: 'own',
      type: 'text/plain',
      ttl: null,
      expires: null,
      fork: null,
      source: 'stream.root',
      base: 1,
      pieces: [{ topic: topic as string, topicId: id, base: 0, end: 1, bytes: 0 }],
    }
    const records = recordsOf({ note, messages: [] }, Date.now(), { nonce: 'n', summary: -1 })
    const batch = build(records, {
      producerId: producerOf(id, ports.crypto),
      producerEpoch: 0,
      baseSequence: 0,
    })
    const headers = { ...as, 'content-type': 'application/vnd.stratalog.batch' }
    await statusOf(
      fetch(`${stage.url}/v1/topics/stream.own/records?partition=0`, {
        method: 'POST',
        headers,
        body: Buffer.from(batch),
      }),
    )
    // A note of the wrong shape creates no stream at all.
    const refusal = typeof topic === 'string' ? 403 : 404
    const seen = await (await door(ADMIN, 'GET /v1/stream/own')).text()
    expect(seen).toMatch(refusal === 403 ? /^private$/ : /unknown-stream/)
    for (const live of ['', '&live=sse', '&live=long-poll']) {
      expect(await statusOf(door(as, `GET /v1/stream/own?offset=-1${live}`))).toBe(refusal)
    }
    expect(await statusOf(door({ ...as, ...fork('own') }, 'PUT /v1/stream/own-copy'))).toBe(refusal)

    await statusOf(door({ ...ADMIN, ...fork('root') }, 'PUT /v1/stream/middle'))
    await statusOf(door({ ...ADMIN, ...fork('middle') }, 'PUT /v1/stream/own-real'))
    expect(await statusOf(door(as, 'GET /v1/stream/own-real'))).toBe(authorizer === '' ? 200 : 403)
  },
  60_000,
)
