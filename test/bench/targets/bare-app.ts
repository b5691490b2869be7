// A minimal HTTP app that reads the body and responds. Prints a line when ready and exits on
// SIGTERM.
import { Hono } from 'hono'
import { serve } from '../../../src/platform/http/server.ts'

const app = new Hono()
app.post('*', async (context) => {
  const { byteLength } = await context.req.arrayBuffer()
  return context.json({ byteLength })
})
const { port, close } = await serve(app, { host: '127.0.0.1', port: 0 })
process.stdout.write(`ready ${String(port)}\n`)
process.once('SIGTERM', () => void close().then(() => process.exit(0)))
