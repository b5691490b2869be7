// Logs people in to the console of a secured cluster.
import type { Page } from 'playwright-core'
import { openPage } from './browser.ts'
import type { Cluster } from './servers.ts'

/** A cluster user. `cluster.admin` is one. */
export interface Person {
  readonly user: string
  readonly password: string
}

/** Fills in the login form, and waits until it is gone. */
export async function logIn(page: Page, { user, password }: Person): Promise<void> {
  const form = page.locator('form.login')
  await form.getByLabel('User', { exact: true }).fill(user)
  await form.getByLabel('Password', { exact: true }).fill(password)
  await form.getByRole('button', { name: 'Log in' }).click()
  await form.waitFor({ state: 'detached' })
}

/** Like `openPage`, as a user. */
export async function openAs(
  server: { readonly url: string },
  person: Person,
  place = '',
): Promise<Page> {
  const page = await openPage(server, place)
  await logIn(page, person)
  return page
}

/** Creates a user with rights such as `Read Topic orders` or `Describe Cluster kafka-cluster`. */
export async function addUser(
  cluster: Cluster,
  user: string,
  ...rights: string[]
): Promise<Person> {
  const password = `pässword of ${user}`
  await cluster.send('POST', '/v1/admin/users', { name: user, password })
  const acls = rights.map((right) => {
    const [operation, resourceType, resourceName] = right.split(' ')
    const rule = { principal: `User:${user}`, permission: 'Allow', host: '*' }
    return { ...rule, operation, resourceType, resourceName, patternType: 'Literal' }
  })
  await cluster.send('POST', '/v1/admin/acls', { acls })
  return { user, password }
}

const readers = new WeakMap<Cluster, Promise<Person>>()

/** Returns a user who may only read all topics, and see all groups, settings and the cluster. */
export function readerOf(cluster: Cluster): Promise<Person> {
  const rights = ['Read Topic *', 'DescribeConfigs Topic *', 'Describe Group *']
  const reader =
    readers.get(cluster) ?? addUser(cluster, 'reader', ...rights, 'Describe Cluster kafka-cluster')
  readers.set(cluster, reader)
  return reader
}
