// Checks the rights and quotas of queues, at a broker and at a gateway.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { jsonOf } from '../support.ts'
import { ADMIN, basic, openFixture, statusOf, type Door, type Fixture } from './fixture.ts'

let stage: Fixture

beforeAll(async () => {
  stage = await openFixture({ users: ['near', 'far'] })
}, 60_000)
afterAll(() => stage.close())

interface Received {
  readonly records: readonly { readonly receipt: string }[]
}

describe.each<[string, string, () => Door]>([
  ['a broker', 'near', () => stage.builtIn],
  ['a gateway', 'far', () => stage.gateway()],
])('%s', (_, user, open) => {
  const QUEUE = `POST /v1/topics/${user}/queues/${user}`
  const produce = (value: string): Promise<number> =>
    statusOf(stage.builtIn(ADMIN, `POST /v1/topics/${user}/records`, { value }))
  const grant = (): Promise<void> =>
    stage.add(
      ...[2, 3].map((resourceType) => ({
        principal: `User:${user}`,
        resourceType,
        resourceName: user,
      })),
    )

  test('gives back the records of a poll whose right was revoked', async () => {
    await statusOf(stage.builtIn(ADMIN, `PUT /v1/topics/${user}`))
    await grant()
    const door = open()
    expect(await statusOf(door(basic(user), `POST /v1/topics/${user}/queues/other/receive`))).toBe(
      403,
    )
    expect(await statusOf(door(basic(user), `${QUEUE}/receive`))).toBe(200)
    const waiting = statusOf(door(basic(user), `${QUEUE}/receive?waitMs=20000`))
    await new Promise((resolve) => setTimeout(resolve, 200))
    await stage.revoke(`User:${user}`)
    stage.advance()
    await produce('secret')
    expect(await waiting).toBe(403)
    expect(await jsonOf(await door(ADMIN, `${QUEUE}/receive`))).toMatchObject({
      records: [{ value: 'secret', deliveries: 1 }],
    })
  })

  test('charges the fetch quota, which does not stop a settlement', async () => {
    await grant()
    await stage.setQuota(user, 'consumer_byte_rate', 1_000)
    await produce('v'.repeat(100_000))
    const door = open()
    const { records } = await jsonOf<Received>(await door(basic(user), `${QUEUE}/receive`))
    expect(await statusOf(door(basic(user), `${QUEUE}/receive`))).toBe(429)
    const acknowledge = records.map(({ receipt }) => receipt)
    expect(await statusOf(door(basic(user), `${QUEUE}/settle`, { undo: acknowledge }))).toBe(400)
    expect(await jsonOf(await door(basic(user), `${QUEUE}/settle`, { acknowledge }))).toMatchObject(
      {
        results: [{ outcome: 'done' }],
      },
    )
  })
})
