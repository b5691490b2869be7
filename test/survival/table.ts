// The contract of all services: a table with the services as rows and the events as columns. One
// cluster carries all rows through an event.
//
// INV-131: each part of a row reads the same after the event, and the row goes on working. The only
// exceptions are those of losses.ts. Each must happen exactly as stated, and the user must be told.
import { isDeepStrictEqual } from 'node:util'
import { asError } from '../../src/base/errors.ts'
import { User, patiently, type Access } from './user.ts'

/** The observable parts of a service, by name. */
export type View = Readonly<Record<string, unknown>>

/** A row. */
export interface Service {
  /** What `read` compares, in the words of the manual. */
  readonly keeps: string
  /** The user's topics and tables under it. */
  readonly topics: readonly string[]
  fill(user: User): Promise<void>
  read(user: User): Promise<View>
  /** Goes on working, and throws at a wrong result. */
  work(user: User): Promise<void>
  /** Leaves something unfinished just before an event. */
  begin?(user: User): Promise<void>
  /** Works at the worst moment of an event, when the brokers may be down. */
  meanwhile?(user: User): Promise<void>
}

/** A column. */
export interface Event<Fixture> {
  readonly title: string
  /** What happens, in the words of the manual. */
  readonly story: string
  /** The column whose losses this one has too. */
  readonly includes?: string
  run(site: Fixture, trial: Trial): Promise<void>
}

/** The exception of some cells. */
export interface Loss {
  /** By row, what each changed part becomes. A function computes that from its earlier value. */
  readonly cells: Readonly<Record<string, View>>
  /** What is lost, and how the user learns of it, in the words of the manual. */
  readonly lost: string
  readonly notice: string
  /** Matches a command's output or a client's error. */
  readonly heard: RegExp
}

/** The part that stands for `work`. It is `true`, or else the error. */
export const WORK = 'work'

const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null))
const textOf = (error: unknown): string => String(asError(error).stack).slice(0, 1200)

/** The rows in one cluster, and what they must look like after the event. */
export class Trial {
  readonly user: User
  readonly #rows: ReadonlyMap<string, Service>
  readonly #expected = new Map<string, Record<string, unknown>>()

  constructor(user: User, rows: ReadonlyMap<string, Service>) {
    this.user = user
    this.#rows = rows
  }

  get topics(): string[] {
    return [...this.#rows.values()].flatMap(({ topics }) => topics)
  }

  async fill(): Promise<void> {
    await this.#each((row) => row.fill(this.user))
    await this.#each(async (row, name) => void this.#expected.set(name, await this.#read(row)))
    this.user.heard = []
  }

  /** Marks the worst moment of an event. `fault` takes brokers down. */
  async strike(fault: () => unknown = () => undefined): Promise<void> {
    await this.#each(async (row) => row.begin?.(this.user))
    await fault()
    await this.#each(async (row) => row.meanwhile?.(this.user))
  }

  /** Does work that the event will undo. */
  spoil(): Promise<void> {
    return this.#each((row) => row.work(this.user))
  }

  /** Does work that must survive the rest of the event. A part that is away must still return. */
  advance(except: readonly string[] = []): Promise<void> {
    return this.#each(async (row, name) => {
      if (except.includes(name)) return
      const expected = this.#expected.get(name) ?? {}
      const before = await this.#read(row)
      await row.work(this.user)
      for (const [part, value] of Object.entries(await this.#read(row)))
        if (isDeepStrictEqual(before[part], expected[part])) expected[part] = value
    })
  }

  /** Returns the cells that break the contract. */
  async judge(losses: readonly Loss[]): Promise<string[]> {
    const problems: string[] = []
    const views = new Map<string, Record<string, unknown>>()
    await this.#each(async (row, name) => {
      views.set(name, await this.#read(row).catch((error: unknown) => ({ read: textOf(error) })))
    })
    await this.#each(async (row, name) => {
      const found = views.get(name) ?? {}
      found[WORK] = await row.work(this.user).then(() => true, textOf)
      const expected: Record<string, unknown> = { ...this.#expected.get(name), [WORK]: true }
      for (const [part, becomes] of losses.flatMap(({ cells }) =>
        Object.entries(cells[name] ?? {}),
      )) {
        const before = expected[part]
        expected[part] =
          typeof becomes === 'function'
            ? (becomes as (before: unknown) => unknown)(before)
            : becomes
        if (isDeepStrictEqual(before, expected[part]))
          problems.push(`${name}: ${part} loses nothing`)
      }
      for (const part of 'read' in found ? ['read'] : Object.keys(expected)) {
        const [want, got] = [expected[part], found[part]]
        if (want instanceof RegExp ? want.test(String(got)) : isDeepStrictEqual(got, want)) continue
        const text = part === WORK || part === 'read' ? String(got) : JSON.stringify(got)
        problems.push(`${name}: ${part} is ${text}, not ${JSON.stringify(want)}`)
      }
    })
    for (const { lost, heard } of losses)
      if (!this.user.heard.some((text) => heard.test(text))) problems.push(`Not told of: ${lost}`)
    return problems
  }

  async #read(row: Service): Promise<Record<string, unknown>> {
    return plain(await row.read(this.user)) as Record<string, unknown>
  }

  async #each(act: (row: Service, name: string) => Promise<void>): Promise<void> {
    for (const [name, row] of this.#rows) {
      await act(row, name).catch((cause: unknown) => {
        throw new Error(`${name}: ${textOf(cause)}`, { cause })
      })
    }
  }
}

/** Fills a cluster, runs an event, and returns the cells that break the contract. */
export async function carry(
  access: Access,
  rows: ReadonlyMap<string, Service>,
  run: (trial: Trial) => Promise<void>,
  losses: readonly Loss[],
): Promise<string[]> {
  const user = new User(access)
  const trial = new Trial(user, rows)
  try {
    await patiently(() => user.ok('cluster status'))
    await trial.fill()
    await run(trial)
    return await trial.judge(losses)
  } finally {
    if (process.env['SIM_LOG'] !== undefined) console.log(user.heard.join('\n'))
  }
}
