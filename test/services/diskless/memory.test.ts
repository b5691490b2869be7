// A write holds no more memory than `diskless.buffer.bytes` counts for it.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { withFixture } from './support.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

test('a write that waits for its leader does not keep the frame of its request', () =>
  withFixture(
    { configs: { 'max.message.bytes': '8000000' } },
    async ({ cluster, client, topic }) => {
      const { writer } = must(
        cluster.machine(2).broker.partitions.policies.storage.loaded(),
        'A service',
      )
      const write = writer.write.bind(writer)
      const frames: WeakRef<object>[] = []
      const leader = Promise.withResolvers<void>()
      writer.write = (batch, commit) => {
        frames.push(new WeakRef(batch.batchView.buffer))
        return write(batch, (placeholder) => leader.promise.then(() => commit(placeholder)))
      }
      // The pool keeps no frame of this size.
      const sending = client.produceTo(2, topic, ['x'.repeat(5_000_000)])
      await cluster.sleep(3000)
      // The parser keeps its last frame.
      const next = client.produceTo(2, topic, ['y'])
      await cluster.sleep(1000)
      collect()
      expect(must(frames[0], 'A frame').deref() === undefined).toBe(true)
      leader.resolve()
      for (const { errorCode } of await Promise.all([sending, next])) expect(errorCode).toBe(0)
    },
  ))
