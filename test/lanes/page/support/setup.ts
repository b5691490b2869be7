// Closes each test's pages, and fails the test if the browser complained.
import { afterEach, expect } from 'vitest'
import { closePages } from './browser.ts'

afterEach(async ({ task }) => {
  const failed = task.result?.state === 'fail' ? task.name : null
  expect(await closePages(failed), "the browser's complaints").toEqual([])
})
