// Runs the sign-on tests with the browser and the servers of the lane `page`.
import { defineConfig } from 'vitest/config'
import page from '../page/vitest.config.ts'

export default defineConfig({ test: { ...page.test, include: ['test/lanes/sign-on/*.test.ts'] } })
