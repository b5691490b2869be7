// Gives the run a temporary folder, and removes it with the processes that were registered in it.
// Vitest kills its worker without notice, so the worker cannot clean up what all files share.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const scratch = (): string => process.env['PAGE_SCRATCH'] ?? tmpdir()

/** Makes a folder that is removed after the run. */
export const newFolder = (): string => fs.mkdtempSync(join(scratch(), 'f-'))

/** Has a process killed after the run. Call the result once the process has ended. */
export function register(pid: number): () => void {
  const file = join(scratch(), `${pid}.pid`)
  fs.writeFileSync(file, '')
  return () => fs.rmSync(file, { force: true })
}

/** Makes the folder, until this process exits. It is Vitest's global setup. */
export function setup(): void {
  const folder = fs.mkdtempSync(join(tmpdir(), 'stratalog-page-'))
  process.env['PAGE_SCRATCH'] = folder
  process.once('exit', () => {
    for (const name of fs.globSync('*.pid', { cwd: folder })) {
      try {
        process.kill(parseInt(name), 'SIGKILL')
      } catch {
        // It has ended.
      }
    }
    // The removal stops early if the closing browser deletes one of its files first.
    while (fs.existsSync(folder))
      fs.rmSync(folder, { recursive: true, force: true, maxRetries: 20 })
  })
}
