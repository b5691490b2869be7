// Temporary folders that Vitest removes. Its hooks run in reverse order, so a folder outlives
// everything that starts after it.
import { afterAll, onTestFinished } from 'vitest'
import { newFolder, removeFolder } from './folders.ts'

/** Makes an empty folder that lasts until the end of the current test. */
export function testFolder(): string {
  const folder = newFolder('test')
  onTestFinished(() => removeFolder(folder))
  return folder
}

/** Makes an empty folder that lasts until the end of the current file or `describe`. */
export function suiteFolder(): string {
  const folder = newFolder('suite')
  afterAll(() => removeFolder(folder))
  return folder
}
