// A broker is killed while the journal still has all its batches, and a segment file is damaged.
import { test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { SectionKind, sectionOf } from '../../../src/log/segment/segment-format.ts'
import { scenario } from '../scenario.ts'
import { healed, logOf } from '../segment-damage.ts'
import { Model, SETTINGS, TIERED } from './model.ts'

test(
  'The journal rebuilds a segment whose list of aborted transactions is damaged',
  scenario({ settings: SETTINGS }, async (it, cluster) => {
    const model = new Model(it)
    await model.fill(1)
    await model.write(7)
    await model.end(7, 'aborted')
    await model.fill(3)
    await cluster.sleep(200)
    const { path, sealed } = must(
      logOf(it, 2).segments.find(({ aborted }) => aborted.length > 0),
      'A segment has the marker',
    )
    const list = sectionOf(must(sealed, 'It is sealed').footer, SectionKind.aborted)
    const machine = cluster.machine(2)
    machine.kill()
    machine.files.flip(path, must(list, 'It has a list').position + 5)
    await machine.start()
    await it.caughtUp(2)
    await healed(it, 2)
    await model.checkAll()
  }),
)

test(
  'The journal rebuilds a missing first segment without the evicted ones before it',
  scenario({ settings: SETTINGS, configs: TIERED }, async (it, cluster) => {
    const model = new Model(it)
    await model.write(7)
    await model.end(7, 'aborted')
    await model.write(8)
    await model.fill(4)
    // This transaction is open at the local start.
    await model.end(8, 'aborted')
    await cluster.until(() => logOf(it, 2).localStart > 3)
    await cluster.sleep(1500)
    const machine = cluster.machine(2)
    const { path } = must(logOf(it, 2).segments[0], 'A log has a segment')
    machine.kill()
    machine.files.remove(path)
    await machine.start()
    await it.caughtUp(2)
    await healed(it, 2)
    await model.checkAll()
  }),
)
