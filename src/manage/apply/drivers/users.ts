// Reads and writes the passwords of users. Brokers never reveal a credential, so the test of a
// password is a login with it.
import { randomBytes } from 'node:crypto'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { principalsOf } from '../../../config/security/authorization.ts'
import { createHashing } from '../../../platform/hashing.ts'
import { principalName, userPrincipal } from '../../../security/identity.ts'
import { ITERATIONS_MIN, SALT_BYTES, saltPassword } from '../../../security/sasl/scram.ts'
import { SCRAM_MECHANISMS } from '../../../security/sasl/scram.ts'
import { principalMapper } from '../../../security/tls/principal-rules.ts'
import { UserCondition } from '../../../wire/users.ts'
import { reachProblem, revocationsOf } from '../../client/admin/access.ts'
import { Client } from '../../client/client.ts'
import { check } from '../../client/retry.ts'
import {
  alterUserScramCredentials,
  describeUserScramCredentials,
} from '../../client/security-apis.ts'
import { brokerSettings, type TopicSetting } from '../../client/admin/topics.ts'
import type { CertificateUser } from '../items.ts'
import { callerOf, type Change, type Cluster, type Driver, type Run, type State } from '../model.ts'
import { inOrder, send, type Outcome } from './batches.ts'

const MAPPING = 'ssl.principal.mapping.rules'
const ALLOW_EVERYONE = 'allow.everyone.if.no.acl.found'
const POWERS = ['super.users', 'http.trusted.gateways']

/** Applies the brokers' mapping rules: Kafka's default keeps `CN=`, and `secure init` drops it. */
export function certificateUsers(client: Client): CertificateUser {
  let settings: TopicSetting[] | undefined
  return async (commonName) => {
    settings ??= await brokerSettings(client)
    const rules = settings.find(({ name }) => name === MAPPING)?.value ?? 'DEFAULT'
    const subject = `CN=${commonName}`
    const user = principalMapper(rules)(subject) ?? subject
    const others = settings
      .filter(({ name }) => name.endsWith(`.${MAPPING}`))
      .map(({ value }) => principalMapper(value ?? ''))
      // A name that other certificates get too must not end with this user.
      .flatMap((map) => (map(subject) === map(`${subject}x`) ? [] : (map(subject) ?? [])))
    return [user, ...new Set(others.filter((other) => other !== user))]
  }
}

/** Returns the names that the brokers' settings give all rights, or let act for other users. */
export async function superUsers(client: Client): Promise<Set<string>> {
  const lists = (await brokerSettings(client)).filter(({ name }) => POWERS.includes(name))
  return new Set(lists.flatMap(({ value }) => principalsOf(value ?? '').map(principalName)))
}

/** Whether a resource without ACLs is open to all. So it may be, if the settings are hidden. */
export async function allowsEveryone(client: Client): Promise<boolean> {
  const settings = await brokerSettings(client).catch((error: unknown) => {
    if (!(error instanceof KafkaError)) throw error
    return []
  })
  return settings.find(({ name }) => name === ALLOW_EVERYONE)?.value !== 'false'
}

/** Tests a password with each mechanism of the listener, if this client uses SCRAM itself. */
async function tryLogin(
  { client, target, confirmed }: Cluster,
  user: string,
  password: string,
): Promise<Pick<State, 'hasSecret'>> {
  if (!(await target.security.login?.())?.mechanism.startsWith('SCRAM')) return {}
  if (confirmed?.get(user) === password) return { hasSecret: true }
  confirmed?.delete(user)
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
    try {
      const other = await Client.connect(target.bootstrap, client.stopped, {
        tls: target.security.tls,
        login: () => Promise.resolve({ mechanism, user, password }),
      })
      other.close()
    } catch (error) {
      const code = error instanceof KafkaError && error.code
      if (code === ErrorCode.SASL_AUTHENTICATION_FAILED) return { hasSecret: false }
      if (code !== ErrorCode.UNSUPPORTED_SASL_MECHANISM) throw error
    }
  }
  confirmed?.set(user, password)
  return { hasSecret: true }
}

/** Kafka's API takes one mechanism of a user at a time. The first must meet the condition. */
async function setPasswords(
  run: Run,
  changes: readonly Change[],
  { condition, keepsAccess }: { readonly condition: number; readonly keepsAccess: boolean },
): Promise<void> {
  const passwords = new Map<string, string>()
  for (const { name, item } of changes)
    if (item) passwords.set(name, item.secret ?? (await run.sources.newPassword(name)))
  const due = new Set(changes)
  const fail: Run['fail'] = (change, message) => {
    due.delete(change)
    run.fail(change, message)
  }
  // This client's own mechanism comes last, so it can log in again after a half-made change.
  const is512 = (await run.target.security.login?.())?.mechanism === 'SCRAM-SHA-512'
  for (const [at, scram] of (is512 ? SCRAM_MECHANISMS : SCRAM_MECHANISMS.toReversed()).entries()) {
    const request = async (batch: readonly Change[]): Promise<(Outcome | undefined)[]> => {
      const upsertions = []
      const deletions = []
      for (const { name } of batch) {
        const password = passwords.get(name)
        const salting = { salt: randomBytes(SALT_BYTES), iterations: ITERATIONS_MIN }
        if (password === undefined) deletions.push({ name, mechanism: scram.code })
        else {
          const saltedPassword = await saltPassword(createHashing(), scram, password, salting)
          upsertions.push({ name, mechanism: scram.code, saltedPassword, ...salting })
        }
      }
      const body = {
        upsertions,
        deletions,
        keepsAccess,
        condition: at === 0 ? condition : UserCondition.NONE,
      }
      const { results, ...reach } = await run.client.callAny(alterUserScramCredentials, body)
      const problem = at === SCRAM_MECHANISMS.length - 1 ? reachProblem(reach) : ''
      for (const change of batch) if (problem && change.state) run.warn?.(change, problem)
      return inOrder(batch, results, ({ user }) => user).map((one) =>
        one?.errorCode === ErrorCode.RESOURCE_NOT_FOUND ? { errorCode: ErrorCode.NONE } : one,
      )
    }
    await send({ ...run, fail }, [...due], request, { doneCode: ErrorCode.DUPLICATE_RESOURCE })
  }
}

/** Users that have a password. Each gets both SCRAM mechanisms. */
export const users: Driver = {
  renewsId: ({ item }) => item !== undefined,

  async read(cluster, wanted) {
    const body = { users: null, withStamps: true }
    const response = await cluster.client.callAny(describeUserScramCredentials, body)
    check(response.errorCode, 'Cannot list users', response.errorMessage)
    const states: State[] = []
    for (const [at, { user: name, credentialInfos }] of response.results.entries()) {
      const secret = wanted?.get(name)?.secret
      const isWhole = credentialInfos.length === SCRAM_MECHANISMS.length
      const test =
        secret && isWhole ? await tryLogin(cluster, name, secret) : { hasSecret: isWhole }
      states.push({ type: 'user', name, id: response.stamps[at]?.toString(), fields: {}, ...test })
    }
    return states
  },

  async check(run, changes) {
    const self = await callerOf(run)
    const own = changes.find(({ name, item }) => name === self && item === undefined)
    if (own) run.fail(own, 'its deletion would lock you out; log in as another administrator')
  },

  async write(run, changes) {
    // A restore loses passwords without a deletion, and only then do the stored ones return.
    const { revoked: deleted } = await revocationsOf(run.client)
    for (const { name, item } of changes)
      if (!item || (item.secret === undefined && deleted.has(userPrincipal(name))))
        await run.sources.retire?.(name)
    // A random password must not replace that of a user who has appeared since the plan.
    const conditionOf = ({ state, item }: Change): number =>
      (state ?? item?.secret) === undefined ? UserCondition.ABSENT : UserCondition.NONE
    for (const [condition, part] of Map.groupBy(changes, conditionOf))
      for (const [keepsAccess, some] of Map.groupBy(part, (one) => one.keepsAccess === true))
        await setPasswords(run, some, { condition, keepsAccess })
  },
}
