// Holds the three cloud modules to the same variable and output names.
// The only exceptions are for services that one cloud alone has.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const OWN_NAMES = {
  aws: [
    'output broker_security_group_id',
    'output client_security_group_id',
    'output route_table_ids',
    'variable permissions_boundary_arn',
    'variable session_manager',
  ],
  azure: ['variable run_command'],
  gcp: ['variable iap_ssh', 'variable soft_delete_days'],
}
const CLOUDS = Object.keys(OWN_NAMES)
const ROOT = join(import.meta.dirname, '../../terraform')
const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), 'utf8')

function blocksOf(cloud: string): { kind: string; name: string; body: string }[] {
  return readdirSync(join(ROOT, cloud))
    .filter((file) => file.endsWith('.tf'))
    .flatMap((file) => [...read(cloud, file).matchAll(/^(variable|output) "(\w+)" \{(.*?)^\}/gms)])
    .map(([, kind = '', name = '', body = '']) => ({ kind, name, body }))
}

const namesOf = (cloud: string): string[] => blocksOf(cloud).map((b) => `${b.kind} ${b.name}`)

test.each(Object.entries(OWN_NAMES))('terraform/%s has the names of the others', (cloud, own) => {
  const all = CLOUDS.map(namesOf)
  const unshared = namesOf(cloud).filter((name) => !all.every((names) => names.includes(name)))
  expect(unshared.sort()).toEqual(own)
})

test.each(CLOUDS)('terraform/%s requires five variables and documents all', (cloud) => {
  const variables = blocksOf(cloud).filter(({ kind }) => kind === 'variable')
  const required = variables.filter(({ body }) => !/^ {2}default /m.test(body))
  expect(required.map(({ name }) => name).join()).toBe(
    'name,region,release,secure_dir,client_cidrs',
  )
  const pages = read('README.md') + read(cloud, 'README.md')
  expect(variables.filter(({ name }) => !pages.includes(`\`${name}\``))).toEqual([])
})
