// Runs one usual test with each mutant of the imported tables, and without it.
import { test } from 'vitest'
import { ARCHIVE_MUTANTS } from './archive.ts'
import { LINK_MUTANTS } from './links.ts'
import { expectFound } from './found.ts'
import { MISHAP_MUTANTS } from './mishaps.ts'
import { SCHEMA_MUTANTS } from './schemas.ts'

test.for(
  Object.entries({ ...ARCHIVE_MUTANTS, ...LINK_MUTANTS, ...MISHAP_MUTANTS, ...SCHEMA_MUTANTS }),
)('A test finds %s', { timeout: 120_000 }, ([, mutant]) => expectFound(mutant))
