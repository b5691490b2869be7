// Compares the scripts in test/scripts/raft with their golden output. STRATALOG_REWRITE=1 updates
// the files. Review the diff before you commit it.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { replay } from './interaction.ts'

const folder = fileURLToPath(new URL('../scripts/raft/', import.meta.url))

test.each(readdirSync(folder))('The quorum talks as written in %s', (name) => {
  const script = readFileSync(`${folder}${name}`, 'utf8')
  const happened = replay(script)
  if (process.env['STRATALOG_REWRITE'] !== undefined) writeFileSync(`${folder}${name}`, happened)
  else expect(happened).toBe(script)
})
