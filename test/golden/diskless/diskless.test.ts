// Checks that a directory and a bucket of commit 72061b47 with a diskless topic open and go on.
// make.sh generates them.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { must } from '../../../src/base/assert.ts'
import { restoreCluster } from '../../../src/services/restore/broker/restore.ts'
import { Settings } from '../../../src/config/settings.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import { createTelemetry } from '../../../src/platform/telemetry.ts'
import { firstObjects } from '../../../src/tier/bucket/bulk-operations.ts'
import { Client, batchOf, openBroker, recordsIn } from '../../broker/fixture.ts'
import { fetch, listOffset, produce } from '../../broker/requests.ts'
import { until } from '../../support/wait.ts'
import { SETTINGS, unpack } from '../release/golden.ts'

const closers: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close()
})

/** Unpacks the files. `goOn` starts a broker, writes a record, and returns all values. */
function golden() {
  const { root, clock } = unpack(new URL('killed.tar.gz', import.meta.url))
  closers.push(() => rmSync(root, { recursive: true }))
  const url = `file://${join(root, 'bucket')}`
  const given = {
    'store.url': url,
    'diskless.collect.interval.ms': '500',
    'tier.upload.max.lag.ms': '1000',
  }
  const settings = new Settings(new Map(Object.entries({ ...SETTINGS, ...given })))
  const portsOf = async (directory: string) => {
    return {
      clock,
      disk: await openDisk(join(root, directory)),
      store: await openObjectStore(url, {}),
    }
  }
  const goOn = async (directory: string): Promise<(string | null)[]> => {
    const broker = await openBroker(await portsOf(directory), settings)
    const client = await Client.connect(broker.address)
    closers.push(
      () => broker.close(),
      () => client.close(),
    )
    const topic = {
      name: 'clicks',
      topicId: must(broker.member.image().topicByName('clicks'), 'A topic').id,
    }
    const write = () => produce(client, topic, batchOf(['new'], { timestampMs: clock.wallMs() }))
    const { baseOffset } = await until(write, ({ errorCode }) => errorCode === 0)
    await until(
      () => listOffset(client, topic, -5),
      ({ offset }) => offset === baseOffset,
    )
    const values: (string | null)[] = []
    for (let at = 0; at <= baseOffset;) {
      const records = recordsIn((await fetch(client, topic, at)).records)
      values.push(...records.map(([, value]) => value))
      at = (records.at(-1)?.[0] ?? at - (at % 1e9) + 1e9 - 1) + 1
    }
    return values
  }
  return { settings, portsOf, goOn }
}

test('A killed broker of the release goes on, archives, and collects the packs of both lives', async () => {
  const { portsOf, goOn } = golden()
  expect(await goOn('data')).toEqual(['restored', 'archived', 'ordered', 'unordered', 'new'])
  const { store } = await portsOf('unused')
  await expect.poll(() => firstObjects(store, 'packs/00000/', 1)).toEqual([])
})

test('A bucket of the release is restored with every record whose order it has', async () => {
  const { settings, portsOf, goOn } = golden()
  const tools = {
    crypto: createCrypto(),
    compression: createCompression(),
    telemetry: createTelemetry({ level: 'error', processMetrics: false }),
  }
  await restoreCluster({ ...tools, ...(await portsOf('restored')) }, settings, () => undefined)
  expect(await goOn('restored')).toEqual(['restored', 'archived', 'ordered', 'new'])
})
