// Runs the public Durable Streams conformance suite over HTTP. The optional subscription cases are
// off, because the gateway does not implement subscriptions.
import { runConformanceTests } from '@durable-streams/server-conformance-tests'
import { afterAll, beforeAll } from 'vitest'
import { GATEWAY_LIMITS } from '../../../edge/gateway.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import { serve, type HttpServer } from '../../../src/platform/http/server.ts'
import { openBroker } from '../../broker/fixture.ts'
import { gatewayOver } from './support.ts'

const WAIT_MS = 500
const config = { baseUrl: '', longPollTimeoutMs: WAIT_MS }
let broker: Broker
let server: HttpServer

beforeAll(async () => {
  broker = await openBroker({})
  const app = gatewayOver(broker.upstream, { limits: { ...GATEWAY_LIMITS, waitMsMax: WAIT_MS } })
  server = await serve(app, { host: '127.0.0.1', port: 0 })
  config.baseUrl = `http://127.0.0.1:${String(server.port)}`
})

afterAll(async () => {
  await server.close()
  await broker.close()
})

runConformanceTests(config)
