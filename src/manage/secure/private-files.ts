// Writes files that only their owner can read. A folder or a replacement appears by a rename, so a
// failure leaves nothing half written. Everything is synced, because a lost key can mean lost data.
import { randomBytes } from 'node:crypto'
import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { OperatingError } from '../../base/errors.ts'

/** The contents of a folder, by name. */
export interface Tree {
  readonly [name: string]: string | Uint8Array | Tree
}

const FILE_MODE = 0o600
const FOLDER_MODE = 0o700

/** Returns 256 random bits in hexadecimal, which needs no quoting in any client's settings. */
export const randomSecret = (): string => randomBytes(32).toString('hex')

/** Writes a secret to a new file. Throws OperatingError if the file exists. */
export async function writeSecret(path: string, secret: string): Promise<void> {
  try {
    await writeNew(path, `${secret}\n`)
  } catch (error) {
    throw failure(path, error)
  }
}

/** Creates a folder. Throws OperatingError if anything but an empty folder has that path. */
export const createTree = (path: string, tree: Tree): Promise<void> => publish(path, tree)

/** Creates or replaces a file. */
export const replaceFile = (path: string, text: string): Promise<void> => publish(path, text)

async function publish(path: string, content: Tree[string]): Promise<void> {
  const draft = `${resolve(path)}.${randomBytes(6).toString('hex')}.tmp`
  try {
    await mkdir(dirname(draft), { recursive: true, mode: FOLDER_MODE })
    await writeNew(draft, content)
    await rename(draft, path)
    await syncFolder(dirname(draft))
  } catch (error) {
    await rm(draft, { recursive: true, force: true }).catch(() => undefined)
    throw failure(path, error)
  }
}

async function writeNew(path: string, content: Tree[string]): Promise<void> {
  if (typeof content !== 'string' && !(content instanceof Uint8Array)) {
    await mkdir(path, { mode: FOLDER_MODE })
    for (const [name, child] of Object.entries(content)) await writeNew(join(path, name), child)
    return syncFolder(path)
  }
  const file = await open(path, 'wx', FILE_MODE)
  try {
    await file.writeFile(content)
    await file.sync()
  } finally {
    await file.close()
  }
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r')
  await folder.sync().finally(() => folder.close())
}

function failure(path: string, cause: unknown): OperatingError {
  const { code = 'error' } = cause as NodeJS.ErrnoException
  const reason = ['EEXIST', 'ENOTEMPTY', 'ENOTDIR', 'EBUSY'].includes(code)
    ? 'it exists and is never overwritten; choose a new name'
    : `${code}; check that its parent folder exists and is writable`
  return new OperatingError('refused', `Cannot create ${path}: ${reason}`, cause)
}
