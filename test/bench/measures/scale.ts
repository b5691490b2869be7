// Rows that check bounds at scale: produce latency and shutdown time with 10,000 written
// partitions, and the memory of the command line and of the uploader while gigabytes pass through.
import { appendFileSync, statSync } from 'node:fs'
import { measure, OUR_SETTINGS, type Row } from '../bench.ts'
import { makeDirectory, peakResidentMib, removeDirectory, runForPeakMib } from '../process.ts'
import { atMost } from '../report.ts'
import { startOurs } from '../targets/ours.ts'
import { STRATALOG } from '../targets/target.ts'
import { startStore } from '../tier/store.ts'
import { archive, fill, startTiered } from './tier.ts'

const TOPIC = 'bench-scale'
const MB_PER_MIB = 1.048576

const manyPartitions: Row = {
  name: 'scale-partitions',
  title: '10,000 partitions written at 5,000 records/s of 100 B, then SIGTERM',
  run: async (bench) => {
    const partitions = 10_000
    const target = await startOurs({ parent: bench.plan.parent, settings: OUR_SETTINGS })
    await target.makeTopic({ name: TOPIC, partitions, ackAfter: 'fsync' })
    const load = { topic: TOPIC, partitions, connections: 8, depth: 256, records: 1, rate: 5000 }
    const produceFor = (seconds: number) =>
      measure(bench, target, 'produce', { ...load, seconds, warmup: 0 })
    // The first write to each partition also opens it.
    const opening = await produceFor(3)
    const { figures, result } = await produceFor(bench.plan.isQuick ? 3 : 30)
    const stopAtMs = performance.now()
    await target.stop()
    const stopSeconds = (performance.now() - stopAtMs) / 1000
    await target.remove()
    return {
      figures: { ours: figures },
      checks: [
        atMost('longest wait while opening', opening.result.max_us / 1000, 200, 'ms'),
        atMost('longest wait afterwards', result.max_us / 1000, 200, 'ms'),
        atMost('shutdown', stopSeconds, 5, 's'),
      ],
    }
  },
}

const commandLineMemory: Row = {
  name: 'scale-cli',
  title: '1 GB of 1 kB lines through `produce` and `consume`',
  run: async ({ plan }) => {
    const target = await startOurs({ parent: plan.parent, settings: OUR_SETTINGS })
    await target.makeTopic({ name: TOPIC, partitions: 1, ackAfter: 'write' })
    const directory = makeDirectory(plan.parent)
    const [input, output] = [`${directory}/input`, `${directory}/output`]
    const megabyte = `${'x'.repeat(999)}\n`.repeat(1000)
    for (let mb = 0; mb < (plan.isQuick ? 100 : 1000); mb++) appendFileSync(input, megabyte)
    const peakMb = async (command: string, file: string): Promise<number> => {
      const script = `exec "$0" ${command} --bootstrap 127.0.0.1:${String(target.port)}`
      return (await runForPeakMib(['sh', '-c', script, STRATALOG, file])) * MB_PER_MIB
    }
    const produceMb = await peakMb(`produce ${TOPIC} <"$1"`, input)
    const consumeMb = await peakMb(`consume ${TOPIC} --from start --until-end >"$1"`, output)
    if (statSync(output).size !== statSync(input).size) {
      throw new Error('The consumed size differs from the produced size')
    }
    removeDirectory(directory)
    await target.remove()
    return {
      figures: {},
      checks: [atMost('produce', produceMb, 150, 'MB'), atMost('consume', consumeMb, 150, 'MB')],
    }
  },
}

const uploadMemory: Row = {
  name: 'scale-uploads',
  title: 'a backlog of 2.4 GB in 7 MiB segments is uploaded',
  run: async (bench) => {
    const store = await startStore(0)
    const target = await startTiered(bench, store)
    const mib = (bench.plan.isQuick ? 240 : 2400) / MB_PER_MIB
    await fill(bench, target, TOPIC, mib, { 'segment.bytes': String(7 * 1024 * 1024) })
    await archive(target, TOPIC)
    const peakMb = (peakResidentMib(target.pid) ?? NaN) * MB_PER_MIB
    await target.remove()
    await store.stop()
    return { figures: {}, checks: [atMost('peak memory', peakMb, 400, 'MB')] }
  },
}

/** The rows, in the order in which they run. */
export const scaleRows: readonly Row[] = [manyPartitions, commandLineMemory, uploadMemory]
