// Checks the rights and audit entries of the schema registry, at a broker and at gateways.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { startBroker } from '../../../src/main.ts'
import { Operation, Permission } from '../../../src/security/acl/acl.ts'
import { avro } from '../../schema/registry/support.ts'
import { jsonOf } from '../support.ts'
import { ADMIN, authWith, basic, key, openStage, statusOf, type Door, type Stage } from './stage.ts'

const { READ, WRITE, ALL } = Operation
let stage: Stage

beforeAll(async () => {
  stage = await openStage({ users: ['near', 'far'], settings: { 'audit.log.enable': 'true' } })
}, 120_000)
afterAll(() => stage.close(), 60_000)

describe.each<[string, string, () => Door]>([
  ['a broker', 'near', () => stage.builtIn],
  ['a gateway', 'far', () => stage.gateway()],
])('%s', { timeout: 60_000 }, (_, user, open) => {
  test('applies the ACLs of subjects and of their topics, and audits changes', async () => {
    const [own, shared, denied] = [`${user}-value`, `${user}%2Fshared.proto`, `${user}-key`]
    const ids = []
    for (const subject of [shared, denied]) {
      const body = avro([], `${user}${ids.length}`)
      ids.push(
        (
          await jsonOf<{ id: number }>(
            await stage.builtIn(ADMIN, `POST /subjects/${subject}/versions`, body),
          )
        ).id,
      )
    }
    const principal = `User:${user}`
    await stage.add(
      { principal, resourceName: user, operation: WRITE },
      { principal, resourceName: `/subjects/${user}/shared.proto`, operation: READ },
      {
        principal,
        resourceName: `/subjects/${denied}`,
        operation: ALL,
        permission: Permission.DENY,
      },
    )
    const door = open()
    const send = (request: string, body?: unknown) => door(basic(user), request, body)
    const referring = (subject: string) => ({
      ...avro(),
      references: [{ name: 'n', subject, version: 1 }],
    })

    expect(await statusOf(send(`POST /subjects/${own}/versions`, referring(denied)))).toBe(403)
    expect(await statusOf(send(`POST /subjects/${own}/versions`, { ...avro(), id: 99 }))).toBe(403)
    expect(
      await statusOf(send(`POST /subjects/${own}/versions`, referring(`${user}/shared.proto`))),
    ).toBe(200)
    expect(await statusOf(send(`POST /subjects/${shared}/versions`, avro()))).toBe(403)
    expect(await statusOf(send(`DELETE /subjects/${own}`))).toBe(403)
    expect(await jsonOf(await send('GET /subjects'))).toEqual([own, `${user}/shared.proto`])
    expect(await jsonOf(await send('GET /schemas?limit=1'))).toMatchObject([{ subject: own }])
    expect(await statusOf(send(`GET /schemas/ids/${ids[0]}`))).toBe(200)
    expect(await (await send(`GET /schemas/ids/${ids[1]}`)).json()).toMatchObject({
      error_code: 40301,
    })
    expect(await (await send('GET /schemas/ids/999')).json()).toMatchObject({
      error_code: 40403,
      message: 'Schema 999 not found',
    })

    const path = '/v1/topics/__stratalog_audit/partitions/0/records'
    const log = async () => (await stage.builtIn(ADMIN, `GET ${path}?offset=0&limit=1000`)).text()
    const entry = new RegExp(`/subjects/${own}[^}]*version:1,id:\\d`)
    await expect.poll(log, { timeout: 50_000 }).toMatch(entry)
  })
})

test("a gateway's own keys limit its users at an open broker", { timeout: 60_000 }, async () => {
  const broker = await startBroker({ memory: true, logLevel: 'silent' })
  try {
    const auth = parseAuthSettings('auth', authWith({ writer: ['write:a'], idle: [] }))
    const brokers = [`http://127.0.0.1:${broker.http.port}`]
    const door = stage.gateway({ brokers, auth, store: null })
    expect(await statusOf(door(key('writer'), 'POST /subjects/a-value/versions', avro()))).toBe(200)
    expect(await statusOf(door(key('writer'), 'POST /subjects/b-value/versions', avro()))).toBe(403)
    expect(await statusOf(door(key('idle'), 'GET /schemas/ids/1'))).toBe(403)
  } finally {
    await broker.close()
  }
})
