// Tests the folder of damaged files.
import { expect, test } from 'vitest'
import { readFile, replaceFile } from '../../src/flow/whole-file.ts'
import { copyAside, moveAside } from '../../src/log/store/set-aside.ts'
import { createMemoryDisk } from '../../src/platform/memory-disk.ts'

function bed() {
  const disk = createMemoryDisk(1 << 20)
  let nowMs = 0
  const write = (path: string, bytes: number[]): Promise<void> =>
    replaceFile(disk, path, new Uint8Array(bytes), { durable: true })
  return { disk, write, clock: { wallMs: () => ++nowMs } }
}

test('moveAside() empties a directory and deletes the oldest files beyond the limit', async () => {
  const deps = bed()
  await deps.disk.makeDirectory('d')
  for (const name of ['a', 'b', 'c']) await deps.write(`d/${name}`, [1, 2, 3])
  await moveAside(deps, ['missing', 'd/'], 7)
  expect(await deps.disk.list('')).toEqual(['damaged/'])
  const names = await deps.disk.list('damaged')
  expect(names.map((name) => name.slice(14))).toEqual(['d-b-moved', 'd-c-moved'])
})

test('copyAside() keeps a range and leaves the original', async () => {
  const deps = bed()
  await deps.write('x.seg', [1, 2, 3, 4])
  await copyAside(deps, 'x.seg', { from: 2, to: Infinity })
  expect([...(await readFile(deps.disk, 'damaged/0000000000001-x-at-2.seg'))]).toEqual([3, 4])
  expect(await readFile(deps.disk, 'x.seg')).toHaveLength(4)
})
