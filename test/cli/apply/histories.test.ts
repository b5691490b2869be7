// Applies random histories of two teams' files to a secured broker. After each run, the access in
// the cluster must equal that of a plain model, and `--check` must agree.
// APPLY_SEEDS sets the number of histories.
import { mkdirSync, rmSync } from 'node:fs'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { DRIVERS, labelOf } from '../../../src/manage/apply/drivers/all.ts'
import { revocationsOf } from '../../../src/manage/client/admin/access.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { resolveTarget } from '../../../src/cli/profile.ts'
import { SecureFixture } from '../security/fixture.ts'
import { resource, rule } from './samples.ts'

const SEEDS = Number(process.env['APPLY_SEEDS'] ?? 2)
const RUNS = 12
const TOPICS = ['orders', 'pay', 'mail']
const stage = new SecureFixture()

interface User {
  readonly hasPassword: boolean
  readonly topics: readonly string[]
  readonly isMember: boolean
}

interface Team {
  name: string
  folder: string
  readonly role: string
  readonly users: Map<string, User>
}

const accessOf = ({ users, role }: Team): string[] =>
  [...users].flatMap(([name, { hasPassword, topics, isMember }]) => [
    hasPassword ? `user ${name}` : `certificate ${name}`,
    ...topics.map((topic) => `acl Allow User:${name} Write on Literal Topic:${topic} from *`),
    ...(isMember ? [`member User:${name} of role ${role}`] : []),
  ])

/** Ends a run before or after one of its writes. */
async function killed(prng: Prng, line: string): Promise<void> {
  let left = prng.below(8)
  const spies = Object.values(DRIVERS).map((driver) => {
    const write = driver.write.bind(driver)
    return vi.spyOn(driver, 'write').mockImplementation(async (run, changes) => {
      if (left-- === 0) throw new Error('killed')
      await write(run, left === 0 ? changes.slice(prng.below(changes.length)) : changes)
      if (left-- === 0) throw new Error('killed')
    })
  })
  await stage.run(line)
  for (const spy of spies) spy.mockRestore()
}

class History {
  readonly #prng: Prng
  readonly #prefix: string
  readonly #teams: Team[]
  /** The users that have had a certificate. */
  readonly #certified = new Set<string>()
  #serial = 0

  constructor(seed: number) {
    this.#prng = new Prng(seed)
    this.#prefix = `h${seed}-`
    this.#teams = [0, 1].map(() => {
      return { name: this.#fresh(), folder: this.#fresh(), role: this.#fresh(), users: new Map() }
    })
  }

  async step(): Promise<void> {
    const prng = this.#prng
    const [team, other] = (prng.chance(0.5) ? this.#teams : this.#teams.reverse()) as [Team, Team]
    if (prng.chance(0.4)) {
      this.#edit(team, other)
      await killed(prng, this.#save(team))
    }
    this.#edit(team, other)
    let flags = ''
    if (other.users.size > 0 && prng.chance(0.25)) {
      const name = this.#pick([...other.users.keys()])
      team.users.set(name, this.#user())
      const before = await this.#actual()
      expect((await stage.run(this.#save(team))).err).toContain(`--take-from ${other.name}`)
      expect(await this.#actual()).toEqual(before)
      other.users.delete(name)
      flags = ` --take-from ${other.name}`
    }
    const isHandover = flags !== ''
    if (prng.chance(0.15)) {
      flags += ` --former-owner ${team.name}`
      team.name = this.#fresh()
    }
    await this.#byHand(team)
    const line = this.#save(team)
    // A deleted user's new password is not given up for a certificate that is still refused.
    const preview = await stage.run(`${line + flags} --dry-run`)
    for (const admit of preview.err.match(/(?<=: user \S+: .*)user admit \S+/g) ?? [])
      await stage.ok(admit)
    const expected = this.#teams.flatMap(accessOf).sort()
    if (!isHandover && String(await this.#actual()) !== String(expected))
      expect((await stage.run(`${line.replace('--prune', '--check')}${flags}`)).code).toBe(3)
    const { code, err } = await stage.run(line + flags)
    expect(code, err).toBe(0)
    // A deleted user who returns with a certificate needs a person's word.
    for (const admit of err.match(/user admit \S+/g) ?? []) {
      expect((await stage.run(`${line} --check`)).code).toBe(3)
      await stage.ok(admit)
    }
    // The other team's role may still have the user.
    if (isHandover) await stage.ok(this.#save(other))
    for (const [name, user] of team.users) if (!user.hasPassword) this.#certified.add(name)
    expect(await this.#actual()).toEqual(expected)
    for (const one of this.#teams) await stage.ok(`${this.#save(one)} --check`)
  }

  #fresh(): string {
    return this.#prefix + String(this.#serial++)
  }

  #pick<T>(all: readonly T[]): T {
    return must(all[this.#prng.below(all.length)], 'There is a choice')
  }

  #user(): User {
    const flip = (): boolean => this.#prng.chance(0.5)
    return { hasPassword: flip(), topics: TOPICS.filter(flip), isMember: flip() }
  }

  #edit({ users }: Team, other: Team): void {
    for (const name of ['ann', 'bob', 'cy', 'di'].map((one) => this.#prefix + one)) {
      if (other.users.has(name) || this.#prng.chance(0.5)) continue
      if (this.#prng.chance(0.35)) users.delete(name)
      else users.set(name, this.#user())
    }
  }

  async #byHand({ users }: Team): Promise<void> {
    for (const name of [...users.keys()].filter(() => this.#prng.chance(0.4))) {
      const { err } = await stage.run(
        this.#pick([
          `acl grant ${name} --operation write --topic ${this.#pick(TOPICS)}`,
          `role assign ${this.#prefix}staff --principal ${name}`,
          `user create ${name}`,
          `user delete ${name} --password-only`,
        ]),
      )
      expect(err).not.toMatch(/unknown (option|command)/)
    }
  }

  /** Writes the files with new names, kinds and places, and returns their command. */
  #save(team: Team): string {
    rmSync(stage.path(team.folder), { recursive: true, force: true })
    mkdirSync(stage.path((team.folder = this.#fresh())))
    const write = (text: string): void => stage.write(`${team.folder}/${this.#fresh()}.yaml`, text)
    stage.write(`${team.folder}/stratalog.owner`, team.name)
    for (const [userName, { hasPassword, topics }] of team.users) {
      const acls = topics.map((topic) => rule(topic, 'Write'))
      const own = { userName, acls, authentication: hasPassword ? 'password' : 'certificate' }
      const strimzi = {
        authentication: { type: hasPassword ? 'scram-sha-512' : 'tls' },
        ...(acls.length > 0 && { authorization: { type: 'simple', acls } }),
      }
      write(
        this.#pick([
          resource('User', this.#fresh(), own),
          resource('KafkaUser', userName, strimzi),
        ]),
      )
    }
    const members = [...team.users].flatMap(([name, { isMember }]) => (isMember ? name : []))
    write(resource('Role', team.role, { members }))
    return `apply ~/${team.folder} --secrets ~/secrets --prune --yes`
  }

  async #actual(): Promise<string[]> {
    const target = await resolveTarget({ profile: stage.path('secure/admin/profile.yaml') })
    const client = await Client.connect(
      target.bootstrap,
      new AbortController().signal,
      target.security,
    )
    const cluster = { client, target, http: () => Promise.reject(new Error('No HTTP')) }
    const reads = [DRIVERS.acl, DRIVERS.member, DRIVERS.user].map((one) => one.read(cluster, null))
    const lines = (await Promise.all(reads)).flat().map(labelOf)
    const revoked = [...(await revocationsOf(client).finally(() => client.close())).revoked]
    const holders = this.#teams.flatMap(({ users }) =>
      [...users].filter(([, one]) => !one.hasPassword),
    )
    for (const name of new Set([...this.#certified, ...holders.map(([one]) => one)]))
      if (!revoked.includes(`Certificate:${name}`)) lines.push(`certificate ${name}`)
    return lines.filter((line) => line.includes(this.#prefix)).sort()
  }
}

beforeAll(async () => {
  await stage.init()
  await stage.start()
}, 120_000)
afterAll(() => stage.close())

test.each([...Array(SEEDS).keys()])('history %i', { timeout: 600_000 }, async (seed) => {
  const history = new History(seed)
  for (let run = 0; run < RUNS; run++) await history.step()
})
