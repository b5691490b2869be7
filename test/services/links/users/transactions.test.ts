// The commands and routes of transactions, at a mirror that has copied an open one.
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PATIENT, linked } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000 })

test("A mirror's open transaction belongs to the source, and does not hang", async () => {
  const [east, west] = await linked()
  const kafka = new Kafka({ brokers: [east.address], logLevel: logLevel.NOTHING })
  const createPartitioner = Partitioners.DefaultPartitioner
  const producer = kafka.producer({ transactionalId: 'billing', createPartitioner })
  onTestFinished(() => producer.disconnect())
  await producer.connect()
  await (await producer.transaction()).send({ topic: 'orders', messages: [{ value: 'b' }] })
  const rows = async (flags: string) =>
    JSON.parse(await west.ok(`txn list ${flags} --json`)) as { producer: number }[]
  await expect.poll(() => rows('--topic orders'), PATIENT).toHaveLength(1)
  const [row] = await rows('--topic orders')
  expect.soft(row).toMatchObject({ state: 'mirrored', id: null })
  expect.soft(await rows('--hanging')).toEqual([])
  const listed = await fetch(`${west.url}/v1/admin/transactions`)
  expect.soft(await listed.json()).toMatchObject({ transactions: [] })
  const abort = await west.run(`txn abort --topic orders --partition 0 --producer ${row?.producer}`)
  expect.soft(abort.code).toBe(3)
  expect.soft(abort.err).toContain('at its source')
  for (const line of ['doctor cluster', 'cluster status'])
    expect.soft((await west.run(line)).out).not.toMatch(/hanging|overdue|outlasted/)
})
