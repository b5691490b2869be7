// Runs shell commands for the parts of this lane, and waits for the findings that they expect.
import { exec, execSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { untilNone } from '../../support/wait.ts'
import { Brokers, kafkaOf } from '../cluster/brokers.ts'

export const brokers = new Brokers(3)
export const DOCTOR = `stratalog doctor cluster --bootstrap ${kafkaOf(1)}`

process.env['PATH'] = `${resolve('bin')}:${process.env['PATH']}`
const options = { cwd: brokers.directory, encoding: 'utf8' } as const

export const shell = (command: string): string => execSync(command, options).trim()

/** Writes a shell script and returns its path. */
export function script(name: string, text: string): string {
  const path = join(brokers.directory, name)
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  return path
}

/** Repeats a command until its output matches. The output ends with a line such as `exit 3`. */
export async function finds(name: string, command: string, ...wanted: RegExp[]): Promise<void> {
  await untilNone(name, async () => {
    const output = await new Promise<string>((done) => {
      exec(`${command} 2>&1; echo exit $?`, options, (_, stdout) => done(stdout))
    })
    brokers.note(`${name}\n${output}`)
    const missing = wanted.filter((pattern) => !pattern.test(output))
    return missing.length === 0 ? [] : [`${missing.join(' ')} in\n${output}`]
  })
  console.log(`ok    ${name}`)
}
