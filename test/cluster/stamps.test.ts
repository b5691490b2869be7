// Numbers that decisions derive from the metadata version, when many decisions share one commit.
import { expect, test } from 'vitest'
import { Controller } from '../../src/cluster/controller.ts'
import { CONSISTENCY_LEVEL, TABLE_FEATURE } from '../../src/cluster/decide/features.ts'
import { imageWith } from '../../src/cluster/decision.ts'
import { valueRecord } from '../../src/cluster/json-values.ts'
import { Owner, linksOf, type Link } from '../../src/cluster/links/state.ts'
import type { MetadataRecord } from '../../src/cluster/records.ts'
import { TestLog, cluster, fold, testPolicy, topic, uuid } from './support.ts'

const LINK = { name: 'dr', id: 0 } as Link
const about = (incarnation: number) => {
  return { id: 2, incarnation: uuid(incarnation), endpoints: [], rack: null, host: 'h' }
}

/** A controller whose log commits only in `commit`. */
function begin(...stored: MetadataRecord[]) {
  const level = { ...TABLE_FEATURE, level: CONSISTENCY_LEVEL }
  const log = new TestLog(fold(cluster(1), [[level, ...stored]]), true)
  const controller = new Controller(log, testPolicy())
  const settle = (): Promise<void> => {
    log.settle()
    return Promise.resolve()
  }
  const commit = async <T>(decision: Promise<T>): Promise<T> => {
    while (log.waiting.length > 0) await settle()
    return decision
  }
  const crowd = (): void => {
    for (let n = 0; n < 20; n++) void controller.createTopics([topic(`t${n}`)], false)
  }
  const revision = (): number => linksOf(log.image()).get('dr')?.revision ?? 0
  const setLink = (link: Link | null) =>
    controller.alterLink({ name: 'dr', revision: revision(), link })
  const register = async (incarnation: number): Promise<number> =>
    (await commit(controller.registerBroker({ ...about(incarnation), clusterId: 'test' }))).epoch
  return { log, controller, settle, commit, crowd, revision, setLink, register }
}

test('imageWith() predicts no position', () => {
  const image = cluster(1)
  expect(imageWith(image, [TABLE_FEATURE]).state.position).toEqual(image.state.position)
})

test('a link that is created again outranks one from a shared commit', async () => {
  const { log, commit, crowd, revision, setLink } = begin()
  crowd()
  await commit(setLink(LINK))
  const first = revision()
  expect(first).toBeLessThanOrEqual(log.image().version)
  await commit(setLink(null))
  await commit(setLink(LINK))
  expect(revision()).toBeGreaterThan(first)
})

test('a broker that returns after its removal has a higher epoch', async () => {
  const { log, controller, commit, crowd, register } = begin()
  crowd()
  const first = await register(1)
  expect(first).toBeLessThanOrEqual(log.image().version)
  await commit(controller.removeBroker(2))
  expect(await register(2)).toBeGreaterThan(first)
})

test('a controller that is never idle decides with the newest committed version', async () => {
  const { log, controller, settle, commit, revision, setLink } = begin()
  for (let n = 0; n < 5; n++) {
    void controller.createTopics([topic(`t${n}`)], false)
    if (n > 0) await settle()
  }
  const { version } = log.image()
  await commit(setLink(LINK))
  expect(revision()).toBe(version + 1)
})

test('a revision or an epoch that lies ahead of the log is never issued again', async () => {
  const { controller, commit, revision, setLink, register } = begin(
    valueRecord(Owner.links, 'dr', { ...LINK, id: 500, revision: 500 }),
    { kind: 'broker', epoch: 900, ...about(1) },
  )
  await commit(setLink(null))
  await commit(setLink(LINK))
  expect(revision()).toBeGreaterThan(500)
  await commit(controller.removeBroker(2))
  expect(await register(2)).toBeGreaterThan(900)
})
