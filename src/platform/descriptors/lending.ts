// The asynchronous calls on an open file, made safe for a shortage of descriptors on Deno.
//
// Deno duplicates the descriptor for a sync, a read or a stat. If none is free, it lends the file
// to the other thread, and each write meanwhile fails with `Busy` before it reaches the kernel
// (`with_inner_blocking_task` in ext/io/lib.rs). A journal write cannot wait for the file. So these
// calls block the event loop while no descriptor is free, and the file stays here.
import * as fs from 'node:fs'
import { asError } from '../../base/errors.ts'
import { RUNTIME } from '../process/runtime.ts'
import { hasFreeDescriptors } from './reserve.ts'

const LENT_RETRY_MS = 1

type Done<T> = (error: Error | null, result: T) => void
type Span = [fd: number, bytes: Uint8Array, from: number, length: number, position: number]

/** The functions of node:fs that an open file needs. */
export interface FileCalls {
  read(...call: [...Span, Done<number>]): void
  write(...call: [...Span, Done<number>]): void
  fstat(fd: number, done: Done<fs.Stats>): void
  fdatasync(fd: number, done: (error: Error | null) => void): void
  ftruncate(fd: number, size: number, done: (error: Error | null) => void): void
}

/** Whether Deno has refused a call because the file is lent. The call has had no effect. */
export const isLent = (error: unknown): boolean => error instanceof Error && error.name === 'Busy'

/** Repeats `call` until the operation in flight has returned the file. */
function whenHere<T>(call: (done: Done<T>) => void, done: Done<T>): void {
  call((error, result) => {
    if (isLent(error)) setTimeout(() => whenHere(call, done), LENT_RETRY_MS)
    else done(error, result)
  })
}

/** Runs `call`, or its synchronous equivalent if Deno would lend the file. */
function unlent<T>(call: (done: Done<T>) => void, callSync: () => T, done: Done<T>): void {
  whenHere<T>((end) => {
    if (hasFreeDescriptors(1)) return call(end)
    let result: T
    try {
      result = callSync()
    } catch (error) {
      return end(asError(error), undefined as T)
    }
    end(null, result)
  }, done)
}

const DENO_CALLS: FileCalls = {
  read: (fd, bytes, from, length, position, done) =>
    unlent(
      (end) => fs.read(fd, bytes, from, length, position, end),
      () => fs.readSync(fd, bytes, from, length, position),
      done,
    ),
  write: (fd, bytes, from, length, position, done) =>
    whenHere((end) => fs.write(fd, bytes, from, length, position, end), done),
  fstat: (fd, done) =>
    unlent(
      (end) => fs.fstat(fd, end),
      () => fs.fstatSync(fd),
      done,
    ),
  fdatasync: (fd, done) =>
    unlent<void>(
      (end) => fs.fdatasync(fd, end),
      () => fs.fdatasyncSync(fd),
      done,
    ),
  ftruncate: (fd, size, done) => whenHere<void>((end) => fs.ftruncate(fd, size, end), done),
}

/** The calls of this runtime. */
export const fileCalls: FileCalls = RUNTIME === 'deno' ? DENO_CALLS : fs
