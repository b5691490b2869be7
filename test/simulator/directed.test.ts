// Runs the scenarios of directed/, each of which drives a simulated cluster into one rare state.
import { test } from 'vitest'
import { DIRECTED } from './directed/all.ts'

for (const [name, run] of Object.entries(DIRECTED)) test(name, run)
