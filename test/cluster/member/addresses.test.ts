// A broker whose internal address is wrong names the setting that has supplied the address.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'

test.each([
  [{ 'internal.listen': 'b2:7' }, "on b2:7, but advertises b2:9093: correct this broker's entry"],
  [{ 'internal.advertised': 'b2:7' }, 'but advertises b2:7: correct internal.advertised'],
])('a restart with %o is told what to correct', (settings, advice) =>
  SimCluster.run({}, async (c) => {
    const machine = c.machine(2)
    await machine.stop()
    Object.assign(machine.settings, settings)
    machine.start().catch(() => undefined)
    await c.until(() => c.logged('cannot reach broker 2').length > 0)
    const line = JSON.stringify(c.logged('cannot reach broker 2'))
    expect(line).toContain(advice)
    expect(line).not.toContain('--internal')

    machine.kill()
    machine.settings['internal.listen'] = 'b2:7'
    machine.settings['cluster.peers'] = '1@b1:9093,2@b2:7,3@b3:9093'
    await machine.start()
  }),
)

test.each([
  [['internal.listen'], 'entry in --peer'],
  [['internal.listen', 'cluster.peers'], 'the address of an earlier start'],
  [[], 'correct --internal'],
])('a taken address without %o is traced to its source', (unset, source) =>
  SimCluster.run({}, async (c) => {
    const machine = c.machine(2)
    await machine.stop()
    c.network.restore('b2')
    await c.network
      .host('b2')
      .listen({ host: 'b2', port: 9093 }, () => ({ onBytes() {}, onClose() {}, onDrain() {} }))
    for (const name of unset) Reflect.deleteProperty(machine.settings, name)
    await expect(machine.start()).rejects.toThrow(source)
  }),
)
