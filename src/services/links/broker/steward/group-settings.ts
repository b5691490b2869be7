// Copies the settings of the source's groups, such as a queue's delivery limit. As with topics, a
// value that a user has set here stays. A group that is in use here gets no change.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { ConfigOperation, ResourceType } from '../../../../cluster/decide/configs.ts'
import type { ConfigEntry, Outcome } from '../../../../cluster/decision.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import { ownGroupSettings, type Link } from '../../../../cluster/links/state.ts'
import { scopedConfigs } from '../../../../cluster/scopes.ts'
import { ConfigSource } from '../../../../config/settings.ts'
import { operation } from '../../../../kafka-connection/dialer.ts'
import * as describe from '../../../../wire/messages/32-describe-configs.ts'
import * as list from '../../../../wire/messages/74-list-config-resources.ts'
import { settingChanges, type Values } from '../../core/followed.ts'
import { selects } from '../../core/requests.ts'
import { listed } from '../../core/status.ts'
import { check, type SourceCluster } from '../source/cluster.ts'
import { expected } from '../tasks.ts'
import type { StewardDeps } from './tracker.ts'

const LIST = operation(list.listConfigResourcesRequest, list.listConfigResourcesResponse, 1)
const DESCRIBE = operation(describe.describeConfigsRequest, describe.describeConfigsResponse, 4)
const INTERVAL_MS = 4000
const resourceType = ResourceType.GROUP

/** The settings of the groups of one revision of a link. */
export class GroupSettings {
  notes: readonly string[] = []
  readonly #deps: StewardDeps
  readonly #link: Link
  readonly #source: SourceCluster
  #copiedMs = -Infinity

  constructor(deps: StewardDeps, link: Link, source: SourceCluster) {
    this.#deps = deps
    this.#link = link
    this.#source = source
  }

  /** Copies the changes if that is due, apart from those of the groups `inUse`. */
  async follow(inUse: readonly string[]): Promise<void> {
    const nowMs = this.#deps.ports.clock.monotonicMs()
    if (nowMs - this.#copiedMs < INTERVAL_MS || this.#link.options.groups.length === 0) return
    this.#copiedMs = nowMs
    const faults = await this.#copy(inUse).catch((error: unknown) => [expected(error).message])
    this.notes = faults.length === 0 ? [] : [`Settings of groups do not follow: ${listed(faults)}`]
  }

  /** Returns the reasons against single groups. */
  async #copy(inUse: readonly string[]): Promise<string[]> {
    const { member, notebook, log } = this.#deps
    const stored = notebook.read('groups', this.#link.name) ?? []
    const followed = new Map(stored)
    const faults: string[] = []
    const { isAway = false, ownGroups } = notebook.of('inheritance', this.#link) ?? {}
    const theirOwn = new Map(ownGroups)
    for (const [group, theirs] of await this.#read([...followed.keys()])) {
      if (theirs === null) faults.push(`${group} (the link's user needs DescribeConfigs on it)`)
      if (theirs === null || inUse.includes(group)) continue
      const own = scopedConfigs(member.image(), 'group', group)
      const before = followed.get(group) ?? (isAway ? Object.fromEntries(own) : {})
      const isHeld = (name: string): boolean =>
        name in theirs && theirs[name] === theirOwn.get(group)?.[name]
      const next = Object.fromEntries([
        ...Object.entries(theirs).filter(([name]) => !isHeld(name)),
        ...Object.entries(before).filter(([name]) => isHeld(name)),
      ])
      const chosen = ownGroupSettings(member.image(), group)
      // A value from before the link is recorded as a user's, or the source could catch up with it.
      const differing = [...(followed.has(group) || this.#link.isReversed ? [] : own)].flatMap(
        ([name, value]) => (value === theirs[name] ? [] : { name, value }),
      )
      await this.#alter(group, differing, false)
      const changes = settingChanges(own, before, next).filter(({ name }) => !chosen.has(name))
      const outcome = await this.#alter(group, changes, true)
      if (outcome && outcome.code !== ErrorCode.NONE) faults.push(`${group} (${outcome.message})`)
      else if (Object.keys(next).length === 0) followed.delete(group)
      else followed.set(group, next)
    }
    if (deepEqual(stored, [...followed])) return faults
    await notebook.write('groups', this.#link.name, [...followed])
    await log.fresh.catchUp()
    return faults
  }

  async #alter(
    resourceName: string,
    entries: readonly ConfigEntry[],
    isCopied: boolean,
  ): Promise<Outcome | undefined> {
    if (entries.length === 0) return undefined
    const steps = entries.map((step) => {
      return { ...step, operation: ConfigOperation[step.value === null ? 'DELETE' : 'SET'] }
    })
    const change = { resourceType, resourceName, steps, isCopied }
    return (await this.#deps.member.controller.alterConfigs([change], false))[0]
  }

  /** Reads the groups with settings, and the `known` ones. Kafka lists them from 4.1 on. */
  async #read(known: readonly string[]): Promise<(readonly [string, Values | null])[]> {
    const source = this.#source
    if ((await source.any()).versionOf(LIST) < 1) return []
    const { errorCode, configResources } = await source.call(LIST, {
      resourceTypes: [resourceType],
    })
    check(errorCode, 'list them, which needs DescribeConfigs on the cluster,')
    const resources = [...new Set([...known, ...configResources.map((one) => one.resourceName)])]
      .filter((group) => selects(this.#link.options.groups, group))
      .map((resourceName) => ({ resourceType, resourceName, configurationKeys: null }))
    if (resources.length === 0) return []
    return (await source.call(DESCRIBE, { resources })).results.map((result) => {
      const own = result.configs.filter(({ configSource }) => configSource === ConfigSource.GROUP)
      const values = Object.fromEntries(own.map(({ name, value }) => [name, value ?? '']))
      return [result.resourceName, result.errorCode === ErrorCode.NONE ? values : null]
    })
  }
}
