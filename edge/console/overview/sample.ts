// Fills an empty cluster with a small shop's last hour, so that every view has something to show.
// It uses the same routes as any client. Loading it twice appends the records twice.

/** Sends JSON and returns the answer. */
export type Send = (method: 'PUT' | 'POST', path: string, json: unknown) => Promise<unknown>

const HOUR_MS = 3_600_000
const NAMES = ['Ada', 'Alan', 'Barbara', 'Edsger', 'Frances', 'Grace', 'Leslie', 'Nancy', 'Tony']
const CITIES = ['Lisbon', 'Nairobi', 'Osaka', 'Toronto']
const PRODUCTS = ['kettle', 'lamp', 'notebook', 'teapot', 'umbrella']
const STATES = ['paid', 'paid', 'shipped', 'open', 'paid', 'shipped', 'refunded']
/** Both reach the bucket sooner than by default, so that its views soon have something to show. */
const ARCHIVED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '10000' }
const ICEBERG = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '10000' }
const SETTINGS: Readonly<Record<string, object>> = {
  'sample-orders': ARCHIVED,
  'sample-payments': ICEBERG,
}
const PAYMENT = {
  type: 'record',
  name: 'Payment',
  fields: [
    { name: 'order', type: 'long' },
    { name: 'cents', type: 'long' },
    { name: 'method', type: 'string' },
  ],
}

const pick = (list: readonly string[], n: number): string => list[n % list.length] ?? ''
const customer = (n: number): string => pick(NAMES, n * n + (n >> 2)).toLowerCase()
const cents = (n: number): number => 490 + ((n * 7919) % 120) * 100

/** Creates the topics, the schema, the table and the group. */
export async function loadSample(send: Send, nowMs: number): Promise<void> {
  const fill = async (name: string, count: number, record: (n: number) => object, query = '') => {
    const create = (settings = {}) => send('PUT', `/v1/topics/${name}`, { partitions: 3, settings })
    // A cluster without a bucket refuses the settings.
    await create(SETTINGS[name]).catch(() => create())
    const records = Array.from({ length: count }, (_, n) => ({
      timestamp: Math.round(nowMs - HOUR_MS * (1 - (n + 1) / count)),
      ...record(n),
    }))
    await send('POST', `/v1/topics/${name}/records${query}`, records)
  }
  await fill('sample-orders', 600, (n) => ({
    key: customer(n),
    partition: NAMES.findIndex((name) => name.toLowerCase() === customer(n)) % 3,
    value: { id: 1000 + n, item: pick(PRODUCTS, n), cents: cents(n), state: pick(STATES, n) },
    headers: { source: pick(['web', 'web', 'app'], n) },
  }))
  await fill('sample-clicks', 2000, (n) => ({
    key: `visitor-${(n * 31) % 211}`,
    value: { page: `/products/${pick(PRODUCTS, n * 3)}`, loadMs: 20 + ((n * 37) % 240) },
  }))
  await send('POST', '/subjects/sample-payments-value/versions', {
    schema: JSON.stringify(PAYMENT),
  })
  const payment = (n: number): object => ({
    key: customer(n),
    value: { order: 1000 + n, cents: cents(n), method: pick(['card', 'card', 'transfer'], n) },
  })
  await fill('sample-payments', 400, payment, '?schema=latest')
  const offsets = [0, 1, 2].map((partition) => ({ topic: 'sample-orders', partition, offset: 90 }))
  await send('PUT', '/v1/groups/sample-billing/offsets', offsets)
  const table = '/v1/tables/sample-customers'
  await send('PUT', table, { partitions: 1, historyMs: 24 * HOUR_MS, indexes: { city: '$.city' } })
  const changes = NAMES.map((name, n) => ({
    key: name.toLowerCase(),
    value: { name, city: pick(CITIES, n) },
  }))
  await send('POST', `${table}/batch`, { changes })
}
