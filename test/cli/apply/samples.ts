// Builds the text of resources. The guide's examples cover every kind.
import { readFileSync } from 'node:fs'
import { stringify } from 'yaml'
import { type Kind, versionsOf } from '../../../src/manage/apply/kinds.ts'
import { fencedBlocks } from '../../readme.ts'

const examples = (word: string): string =>
  fencedBlocks(readFileSync('docs/guides/apply.md', 'utf8'))
    .flatMap(({ words, text }) => (words.includes(word) ? text : []))
    .join('---\n')

export const GUIDE = examples('resources')
export const LINK = examples('link')

/** The fields of `spec` start in line 7. */
export function resource(kind: Kind, name: string, spec: object = {}, metadata = {}): string {
  const head = { apiVersion: versionsOf(kind).at(-1), kind, metadata: { name, ...metadata } }
  return `---\n${stringify({ ...head, spec })}`
}

export const rule = (name: string, ...operations: string[]): object => {
  return { resource: { type: 'topic', name }, operations }
}
