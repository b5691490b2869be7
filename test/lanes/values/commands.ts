// Runs one command for each line of JSON arguments, because a process each would take too long.
// It responds with a line that has the exit code, the output in base64, and the messages.
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import type { Sink } from '../../../src/cli/io.ts'
import { run } from '../../../src/cli/program.ts'
import { services } from '../../../src/cli/wiring.ts'

const into = (chunks: Buffer[]): Sink => ({
  isTerminal: false,
  write: (data) => Promise.resolve(void chunks.push(Buffer.from(data))),
})

for await (const line of createInterface({ input: process.stdin })) {
  const [out, err]: [Buffer[], Buffer[]] = [[], []]
  const stopped = new AbortController().signal
  const io = { out: into(out), err: into(err), input: Readable.from([]), stopped }
  const code = await run(JSON.parse(line) as string[], io, services)
  const texts = [Buffer.concat(out).toString('base64'), Buffer.concat(err).toString()]
  console.log(JSON.stringify([code, ...texts]))
}
