// A restore to an earlier time, after compaction has passed that time in the processor's topics.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { services } from '../../src/cli/wiring.ts'
import { startBroker } from '../../src/main.ts'
import { cleanedToOf } from '../../src/tier/compacted/rules.ts'
import { headKey } from '../../src/tier/keys.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import { runCli } from '../support/cli.ts'
import { TOOLS } from '../simulator/records.ts'
import { testFolder } from '../support/scratch.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture } from './fixture.ts'

const ANY_PORT = { host: '127.0.0.1', port: 0 }
const TIERED = { settings: { 'remote.storage.enable': 'true' } }
/** The test waits four times, and each wait has its own limit and message. */
const WAITS_MS = 400_000
const WORDS = ['a', 'b', 'c', 'd']

test(
  'a restore takes a processor back to before the compaction of its state',
  async () => {
    const root = testFolder()
    const store = `file://${join(root, 'bucket')}`
    // Only the pace differs from the defaults.
    const settings = {
      ...SMALL,
      'store.url': store,
      'tier.check.interval.ms': '50',
      'tier.snapshot.interval.ms': '100',
      'tier.upload.max.lag.ms': '1000',
      'log.cleaner.backoff.ms': '100',
    }
    const start = (name: string) =>
      startBroker({ dataDir: join(root, name), kafka: ANY_PORT, http: ANY_PORT, settings })
    const restore = (...flags: string[]) =>
      runCli(['tier', 'restore', '--store', store, '--data-dir', join(root, 'new'), ...flags], {
        services,
      })
    let broker = await start('old')
    onTestFinished(async () => {
      await broker.close()
    })
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, TIERED)
    await stage.words(...WORDS)
    const first = stage.start(stage.counter())
    await stage.lines(WORDS.length)
    // A moment that has the counts must precede the time.
    const countedMs = Date.now()
    await eventually(async () => {
      await stage.words('tick')
      await sleep(200)
      const { out } = await restore('--dry-run', '--json')
      const { cut = '' } = JSON.parse(out || '{}') as { cut?: string }
      expect(Date.parse(cut)).toBeGreaterThan(countedMs)
    })
    const at = new Date().toISOString()
    const changelogs = [0, 1].map((task) => `${stage.name}.processor.state-${task}`)
    const ends = await Promise.all(
      changelogs.map(async (name) => (await stage.log.read(name, 0)).end),
    )
    await eventually(async () => {
      await stage.words(...WORDS, 'tick', 'nonsense')
      await sleep(100)
      for (const [task, name] of changelogs.entries()) {
        const topicId = (await stage.log.topics()).find((topic) => topic.name === name)?.id ?? ''
        const head = readFileSync(join(root, 'bucket', headKey({ topicId, partition: 0 })))
        expect(cleanedToOf(decodeHead(TOOLS.crypto, head))).toBeGreaterThan(ends[task] ?? Infinity)
      }
    })
    await first.stop()
    await broker.close()

    const { code, err } = await restore('--at', at)
    expect(code, err).toBe(0)
    broker = await start('new')
    stage.url = `http://127.0.0.1:${broker.http.port}`
    stage.start(stage.counter())
    await stage.words(...WORDS, 'nonsense')
    await stage.expectCounted()
    expect(await stage.lines()).toEqual(expect.arrayContaining(['a 2', 'nonsense 1']))
    expect(await stage.lines()).not.toContain('a 3')
    expect(err).not.toContain('Compaction has passed')
  },
  WAITS_MS,
)
