// A table's routes refuse the options of other routes on which a client would rely in vain.
import { expect, it } from 'vitest'
import { openGateway } from './support.ts'

it('refuses a Producer-Id, which would not deduplicate an increment', async () => {
  const gateway = await openGateway()
  const headers = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' }
  const response = await gateway.post('/v1/tables/t/increment/hits', '', headers)
  expect(await response.text()).toContain('Producer-Id')
  expect(response.status).toBe(400)
})

it.each(['keys?minRevision=9', 'keys?revision=9', 'history/a?minRevision=9'])(
  'refuses a revision that %s would ignore',
  async (path) => {
    const response = await (await openGateway()).get(`/v1/tables/t/${path}`)
    expect(await response.text()).toContain('Only a get')
    expect(response.status).toBe(400)
  },
)
