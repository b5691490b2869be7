// A child process that increments a counter object by compare-and-swap. Concurrent instances must
// not lose updates. Arguments: directory, number of increments.
import { openLocalStore } from '../../adapters/object-store/local.ts'

const [directory = '', times = '0'] = process.argv.slice(2)
const store = await openLocalStore(directory)
for (let done = 0; done < Number(times);) {
  const got = await store.get('count')
  if (got === null) throw new Error('the object was absent for a moment')
  const next = String(Number(new TextDecoder().decode(got.bytes)) + 1)
  const condition = { kind: 'match', token: got.token } as const
  const { outcome } = await store.put('count', new TextEncoder().encode(next), { condition })
  if (outcome === 'ok') done++
}
await store.close()
