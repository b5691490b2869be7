// Calls a handler as a connection would. Requests and responses pass through the wire format.
import type { Handler } from '../../../src/broker/handlers/shared/handler.ts'
import { anonymousIdentity } from '../../../src/security/identity.ts'
import type { Input, Schema } from '../../../src/wire/schema.ts'
import { openAccess } from '../../security/acl/support.ts'
import type { ManualClock } from '../../services/groups/fakes.ts'
import { decodeBytes, encodeBytes } from '../../wire/support.ts'
import { OPEN_CONNECTION } from './support.ts'

/** Every version of a message. */
export const versionsOf = ({ min, max }: Schema<unknown>): number[] =>
  Array.from({ length: max - min + 1 }, (_, i) => min + i)

/** Calls one API and runs due timers without advancing the clock. */
export const api =
  <Request, Response>(
    requestSchema: Schema<Request>,
    responseSchema: Schema<Response>,
    handler: Handler<Request, Response>,
  ) =>
  async (version: number, request: Input<Request>, clock: ManualClock): Promise<Response> => {
    const decoded = decodeBytes(
      requestSchema,
      version,
      encodeBytes(requestSchema, version, request),
    )
    const context = {
      apiKey: requestSchema.key ?? -1,
      version,
      clientId: 'client',
      access: openAccess(),
      connectionId: 1,
      connection: OPEN_CONNECTION,
      identity: anonymousIdentity({ host: '127.0.0.1', listener: 'PLAINTEXT' }),
      peer: '127.0.0.1:50000',
      advertised: { host: 'localhost', port: 9092 },
    }
    const answer: { response?: Response } = {}
    void Promise.resolve(handler(decoded, context)).then((response) => {
      answer.response = response
    })
    await clock.pass(0)
    if (answer.response === undefined) throw new Error('the handler has not answered')
    const bytes = encodeBytes(responseSchema, version, answer.response as Input<Response>)
    return decodeBytes(responseSchema, version, bytes)
  }
