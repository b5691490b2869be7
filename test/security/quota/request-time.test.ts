// Tests request_percentage on a real clock, because requests take no virtual time.
import { expect, test } from 'vitest'
import { BrokerFixture, batchOf } from '../../broker/fixture.ts'
import { Api, createTopic, fetchBody, produceBody } from '../../broker/requests.ts'

test('The request quota throttles every kind of response, and no other client', async () => {
  const lab = await BrokerFixture.memory({ 'quota.window.num': '1' })
  try {
    const admin = await lab.client()
    const topic = await createTopic(admin)
    const entity = [{ entityType: 'client-id', entityName: 'busy' }]
    await admin.call(Api.alterClientQuotas, 1, {
      entries: [{ entity, ops: [{ key: 'request_percentage', value: 1e-6 }] }],
    })
    const busy = { clientId: 'busy' }
    await admin.call(Api.listGroups, 4, {}, busy)
    const responses = [
      await (await lab.client()).call(Api.apiVersions, 2, {}, busy),
      await (await lab.client()).call(Api.heartbeat, 4, { groupId: 'g' }, busy),
      await (await lab.client()).call(Api.createTopics, 7, {}, busy),
      await (await lab.client()).call(Api.produce, 9, produceBody(topic, batchOf(['a'])), busy),
      await (await lab.client()).call(Api.fetch, 12, fetchBody(topic, 0), busy),
      await admin.call(Api.metadata, 12, { topics: [] }),
    ]
    expect(responses.map(({ throttleTimeMs }) => throttleTimeMs)).toEqual([
      1000, 1000, 1000, 1000, 1000, 0,
    ])
  } finally {
    await lab.close()
  }
})
