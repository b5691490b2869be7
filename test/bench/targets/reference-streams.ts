// Runs the Durable Streams reference server with its file store. Arguments: `PROGRAM FOLDER`.
// Prints a line when ready and exits on SIGTERM.
interface Reference {
  readonly DurableStreamTestServer: new (options: {
    readonly port: number
    readonly dataDir: string
  }) => { start(): Promise<string>; stop(): Promise<void> }
}

const [program = '', dataDir = ''] = process.argv.slice(2)
const { DurableStreamTestServer } = (await import(program)) as Reference
const server = new DurableStreamTestServer({ port: 0, dataDir })
process.stdout.write(`ready ${new URL(await server.start()).port}\n`)
process.once('SIGTERM', () => void server.stop().then(() => process.exit(0)))
