// Tests incremental changes to list-valued settings.
import { expect, test } from 'vitest'
import { describeConfigsApi } from '../../../src/broker/handlers/32-describe-configs.ts'
import * as h44 from '../../../src/broker/handlers/44-incremental-alter-configs.ts'
import * as m32 from '../../../src/wire/messages/32-describe-configs.ts'
import * as m44 from '../../../src/wire/messages/44-incremental-alter-configs.ts'
import { ask, handlerOf, world } from './support.ts'

const OPERATIONS = { set: 0, delete: 1, append: 2, subtract: 3 }
const POLICY = 'cleanup.policy'
const THROTTLED = 'leader.replication.throttled.replicas'

/** Each case lists operations, their error codes and the final value in Kafka 4.3.1. */
test.each([
  [POLICY, 'append compact', '0', 'delete,compact'],
  [POLICY, 'append delete', '0', 'delete'],
  [POLICY, 'append  compact', '0', 'delete,compact'],
  [POLICY, 'append compact,', '0', 'delete,compact'],
  [POLICY, 'append ,compact', '40', 'delete'],
  [POLICY, 'append ', '40', 'delete'],
  [POLICY, 'append none', '40', 'delete'],
  [POLICY, 'append Compact', '40', 'delete'],
  [POLICY, 'append compact,compact', '0', 'delete,compact'],
  [POLICY, 'subtract ', '0', 'delete'],
  [POLICY, 'subtract  delete', '0', 'delete'],
  [POLICY, 'subtract compact', '0', 'delete'],
  [POLICY, 'set compact,', '40', 'delete'],
  [POLICY, 'set compact,compact', '0', 'compact'],
  [POLICY, 'set compact;append delete;subtract compact', '0 0 0', 'delete'],
  [POLICY, 'set compact;append delete;subtract compact;subtract delete', '0 0 0 0', ''],
  [POLICY, 'set compact , delete;subtract delete', '0 0', 'compact,delete'],
  [POLICY, 'set compact , delete;append delete', '0 0', 'compact,delete'],
  [THROTTLED, 'append 0:1;append 1:2,0:1', '0 0', '0:1,1:2'],
  [THROTTLED, 'append 0:1;append 1:2,0:1;subtract 0:1', '0 0 0', '1:2'],
  [THROTTLED, 'append 0:1;append *', '0 40', '0:1'],
  ['retention.ms', 'append 5', '40', '604800000'],
  ['retention.ms', 'subtract 5', '40', '604800000'],
  ['retention.ms', 'set ', '40', '604800000'],
])('%s after "%s": codes %s, value "%s"', async (name, steps, codes, value) => {
  const made = world()
  await made.create('t')
  const altering = {
    request: m44.incrementalAlterConfigsRequest,
    response: m44.incrementalAlterConfigsResponse,
    handler: handlerOf(h44.incrementalAlterConfigsApi, made),
  }
  const seen: (number | undefined)[] = []
  for (const step of steps.split(';')) {
    const at = step.indexOf(' ')
    const configOperation = OPERATIONS[step.slice(0, at) as keyof typeof OPERATIONS]
    const configs = [{ name, configOperation, value: step.slice(at + 1) }]
    const body = { resources: [{ resourceType: 2, resourceName: 't', configs }] }
    seen.push((await ask(altering, 1, body)).responses[0]?.errorCode)
  }
  expect(seen.join(' ')).toBe(codes)
  const describing = {
    request: m32.describeConfigsRequest,
    response: m32.describeConfigsResponse,
    handler: handlerOf(describeConfigsApi, { ...made, archivingError: () => null }),
  }
  const resource = { resourceType: 2, resourceName: 't', configurationKeys: [name] }
  const { results } = await ask(describing, 4, { resources: [resource] })
  expect(results[0]?.configs[0]?.value).toBe(value)
})
