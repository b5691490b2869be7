// Temporary folders for any program, with or without Vitest.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Makes an empty folder whose name starts with `stratalog-NAME-`. The caller removes it. */
export const newFolder = (name: string): string => mkdtempSync(join(tmpdir(), `stratalog-${name}-`))

/** Removes a folder if it exists. It retries, because a process that is ending may still write. */
export const removeFolder = (folder: string): void =>
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
