// Declares a toy service, and reaches it through three brokers. No source file knows the toy.
import { expect, test, vi } from 'vitest'
import { GATEWAY_LIMITS, createGateway, type GatewayDeps } from '../../edge/gateway.ts'
import type { Route } from '../../edge/route.ts'
import type { Declaration } from '../../src/broker/assembly/declaration.ts'
import { onDemand, type OnDemand } from '../../src/broker/assembly/on-demand.ts'
import { unrestricted } from '../../src/broker/handlers/shared/access-rule.ts'
import { defineApi } from '../../src/broker/handlers/shared/api.ts'
import { peerMethod } from '../../src/peer/methods.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type * as own from '../../src/wire/cluster-admin.ts'
import { apiVersionsRequest, apiVersionsResponse } from '../../src/wire/messages/18-api-versions.ts'
import type { Schema } from '../../src/wire/schema.ts'
import { SimCluster } from '../simulator/cluster.ts'

interface Text {
  readonly text: string
}

const WIRE = vi.hoisted(() => {
  const schema = { key: 1100, min: 0, max: 0, flexibleFrom: 0, fields: [['text', 'string']] }
  const named = (name: string) => ({ ...schema, name }) as unknown as Schema<Text>
  return { request: named('ShoutRequest'), response: named('ShoutResponse') }
})

// The messages of a real API are generated into src/wire/.
vi.mock('../../src/wire/cluster-admin.ts', async (original) => {
  const module = await original<typeof own>()
  return { ...module, ownMessages: [...module.ownMessages, ['Shout', WIRE.request, WIRE.response]] }
})

const { fields } = WIRE.request
const SHOUT = peerMethod<Text, Text>(['Shout', 999, 'calls'], fields, fields)
const METRIC = 'toy_shouts_total'
const VERSIONS = { request: apiVersionsRequest, response: apiVersionsResponse }

interface ToyParts {
  readonly shouter: OnDemand<{ shout(request: Text): Promise<Text> }>
  /** Shouts on the leader of the topic `stage`. */
  readonly shout: (request: Text) => Promise<Text>
}

const toyService: Declaration<ToyParts> = {
  apis: [
    defineApi<Text, Text, ToyParts>({
      key: 1100,
      minVersion: 0,
      maxVersion: 0,
      ...WIRE,
      access: unrestricted('It is a toy'),
      handler: ({ shout }) => shout,
    }),
  ],
  open({ supervisor, services, ports, member, log }) {
    const shouter = onDemand(supervisor, {
      name: 'the toy',
      code: () => Promise.resolve((text: string) => text.toUpperCase()),
      open(louder) {
        const shouts = ports.telemetry.counter(METRIC, 'Shouts.')
        const shout = ({ text }: Text): Promise<Text> => {
          shouts.value++
          return Promise.resolve({ text: `${louder(text)} from ${member.peers.selfId}` })
        }
        return { shout }
      },
    })
    return {
      shouter: services.add(shouter),
      shout: (request) => log.atLeader({ topic: 'stage', partition: 0 }, SHOUT, request, 'query'),
    }
  },
  serve: (peers, { shouter }) => peers.handle(SHOUT, shouter.methods('shout').shout),
}

const toyRoutes = ({ shout }: GatewayDeps & Partial<ToyParts>): Route[] => [
  {
    method: 'GET',
    path: '/v1/shout/{text}',
    needs: 'login',
    summary: 'Shout',
    responses: {},
    handle: async (context) =>
      context.json(await shout?.({ text: context.req.param('text') ?? '' })),
  },
]

test('a declared service serves Kafka and HTTP on each broker, and opens only where it runs', () =>
  SimCluster.run({ start: false }, async (c) => {
    const toys = new Map<number, ToyParts>()
    for (const machine of c.machines) {
      machine.extend = (assembly) => toys.set(machine.id, assembly.with(toyService).parts)
    }
    await c.startAll()
    const opened = (): number[] =>
      [...toys].flatMap(([id, { shouter }]) => (shouter.loaded() === null ? [] : id))
    const topic = await c.client.createTopic('stage')
    const leader = await c.client.leaderOf(topic)
    expect(opened()).toEqual([])

    for (const { id, broker } of c.machines) {
      const { apiKeys } = await c.client.call(id, VERSIONS, 0, {})
      expect(apiKeys.at(-1)).toMatchObject({ apiKey: 1100, maxVersion: 0 })
      const response = await c.client.call(id, WIRE, 0, { text: 'kafka' })
      expect(response.text).toBe(`KAFKA from ${leader}`)

      const ports = { clock: c.clock, crypto: createCrypto(), compression: createCompression() }
      const failed = (error: unknown): never => expect.unreachable(String(error))
      const { upstream, parts } = broker
      const deps = { ...ports, ...parts, upstream, limits: GATEWAY_LIMITS, failed }
      const gateway = createGateway({ ...deps, internalRoutes: toyRoutes(deps) })
      const shouted = await gateway.request('/v1/shout/http')
      expect(await shouted.json()).toEqual({ text: `HTTP from ${leader}` })
    }
    expect(opened()).toEqual([leader])
    expect(c.machine(leader).telemetry.metric(METRIC)).toBe(6)

    c.machine(leader).kill()
    const [other = -1] = c.running.map(({ id }) => id)
    const after = await c.client.call(other, WIRE, 0, { text: 'still' })
    expect(after.text).toBe(`STILL from ${await c.client.leaderOf(topic)}`)
  }))
