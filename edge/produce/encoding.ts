// The parts of a produce request that concern schemas. A broker encodes and validates all records
// before the first is appended. Other gateways forward the whole request to one.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import type { Encoding, SchemaChoice } from '../../src/services/schemas/ports/payloads.ts'
import type { IntakeStore } from '../../src/tier/intake/inbox.ts'
import { replacing, type GatewayDeps } from '../deps.ts'
import { badRequest } from '../problems.ts'
import { parseUnsigned } from '../query.ts'
import type { TopicCache } from '../topic-cache.ts'
import type { RelayRule } from '../upstream/relay.ts'

function choiceOf({ req }: Context, name: string, message: string): SchemaChoice | null {
  const text = req.query(name)
  if (text === undefined && req.query(message) === undefined) return null
  const schema = text === undefined || text === 'latest' ? 'latest' : parseUnsigned(text)
  if (schema === null || Number(schema) >= 2 ** 31) {
    throw badRequest(`'${name}' must be latest or a schema id.`)
  }
  return { schema, message: req.query(message) ?? null }
}

/** Parses the request's choice of schemas. */
export const encodingOf = (context: Context): Encoding => ({
  key: choiceOf(context, 'keySchema', 'keyMessage'),
  value: choiceOf(context, 'schema', 'message'),
})

/** Returns `deps` with an intake that refuses the records of topics with validation. */
export function withCheckedIntake(deps: GatewayDeps, topics: TopicCache): GatewayDeps {
  const { inbox } = deps
  if (inbox === undefined) return deps
  const put: IntakeStore['put'] = async (id, ...rest) => {
    if (!topics.isValidated(id)) return inbox.put(id, ...rest)
    throw new OperatingError('retry', 'Only a broker can validate these records: retry later')
  }
  return { ...deps, inbox: replacing(inbox, { put }) }
}

/** Sends a request to a broker, with the parts that `rule` lists and those about schemas. */
export async function forwardForSchemas(
  { forwarder }: GatewayDeps,
  context: Context,
  rule: RelayRule,
  body: Uint8Array,
): Promise<Response> {
  if (forwarder === undefined) {
    throw new OperatingError('retry', 'Schemas need a broker: start the gateway with --brokers')
  }
  const parameters = [...rule.parameters, 'schema', 'message', 'keySchema', 'keyMessage']
  const headers = [...rule.headers, 'producer-id', 'producer-epoch', 'producer-seq']
  const { Relay } = await import('../upstream/relay.ts')
  return new Relay(forwarder, null).post(context, { ...rule, parameters, headers }, body)
}
