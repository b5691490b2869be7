// Runs the scenarios of a cluster that judges and heals itself.
import { test } from 'vitest'
import { GAUGE_SCENARIOS } from './gauges.ts'

test.each(Object.entries(GAUGE_SCENARIOS))('%s', (_, run) => run())
