// Describes the changes that admin requests make, one per resource. Each description selects its
// fields, so passwords, salts and HMACs never reach the audit log. Error messages are left out,
// because they may quote a value.
import { ResourceType } from '../../cluster/decide/configs.ts'
import { brokerSetting } from '../../config/broker-settings.ts'
import { topicSetting } from '../../config/topic-settings.ts'
import type { Acl } from '../../security/acl/acl.ts'
import { CLUSTER_NAME } from '../../security/acl/acl.ts'
import { aclText, resourceText } from '../../security/acl/names.ts'
import { sortedEntity } from '../../security/quota/quota.ts'
import { ClusterAction } from '../../wire/cluster-admin.ts'
import type * as api1001 from '../../wire/cluster-admin.ts'
import type * as api19 from '../../wire/messages/19-create-topics.ts'
import type * as api20 from '../../wire/messages/20-delete-topics.ts'
import type * as api21 from '../../wire/messages/21-delete-records.ts'
import type * as api30 from '../../wire/messages/30-create-acls.ts'
import type * as api31 from '../../wire/messages/31-delete-acls.ts'
import type * as api33 from '../../wire/messages/33-alter-configs.ts'
import type * as api37 from '../../wire/messages/37-create-partitions.ts'
import type * as api38 from '../../wire/messages/38-create-delegation-token.ts'
import type * as api42 from '../../wire/messages/42-delete-groups.ts'
import type * as api43 from '../../wire/messages/43-elect-leaders.ts'
import type * as api44 from '../../wire/messages/44-incremental-alter-configs.ts'
import type * as api45 from '../../wire/messages/45-alter-partition-reassignments.ts'
import type * as api47 from '../../wire/messages/47-offset-delete.ts'
import type * as api49 from '../../wire/messages/49-alter-client-quotas.ts'
import type * as api51 from '../../wire/messages/51-alter-user-scram-credentials.ts'
import type * as api57 from '../../wire/messages/57-update-features.ts'
import type * as api64 from '../../wire/messages/64-unregister-broker.ts'
import type * as api1003 from '../../wire/roles.ts'
import type { Input } from '../../wire/schema.ts'

/** The attempt to change one resource. */
export interface Change {
  readonly resource: string
  readonly errorCode: number
  readonly content: object | string
}

/** Lists the changes of one request. */
export type Describe<Request, Response> = (
  request: Request,
  response: Input<Response>,
) => readonly Change[]

type WireAcl = Omit<Acl, 'permission'> & { readonly permissionType: number }

const CLUSTER = `Cluster:${CLUSTER_NAME}`
const SCRAM = ['unknown', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

const change = (
  resource: string,
  errorCode: number | undefined,
  content: object | string,
): Change => ({ resource, errorCode: errorCode ?? 0, content })

const each = <T>(
  items: readonly T[] | undefined,
  describe: (item: T) => Change | Change[],
): Change[] => (items ?? []).flatMap(describe)

/** Indexes request items. The lookup returns each group once, so repeated names cost no more. */
function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): (key?: string) => T[] {
  const groups = new Map<string, T[]>()
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? []
    group.push(item)
    groups.set(keyOf(item), group)
  }
  return (key = '') => {
    const group = groups.get(key) ?? []
    groups.delete(key)
    return group
  }
}

/** Shows the value of a setting only if the change succeeded and the setting holds no secret. */
function shownConfigs(configs: readonly api33.AlterableConfig[] = [], errorCode = 0): object[] {
  return configs.map((config) => {
    const setting = topicSetting(config.name) ?? brokerSetting(config.name)
    const isShown = errorCode === 0 && setting !== undefined && setting.type !== 'password'
    return isShown ? config : { ...config, value: '[hidden]' }
  })
}

const aclChange = (acl: WireAcl, errorCode: number | undefined): Change =>
  change(
    resourceText(acl.resourceType, acl.resourceName),
    errorCode,
    aclText({ ...acl, permission: acl.permissionType }),
  )

const configChanges: Describe<api33.AlterConfigsRequest, api33.AlterConfigsResponse> = (
  { resources },
  { responses },
) => {
  const asked = groupBy(resources, (item) => `${item.resourceType}/${item.resourceName}`)
  return each(responses, ({ resourceType, resourceName, errorCode }) => {
    const configs = asked(`${resourceType}/${resourceName}`)[0]?.configs
    const type = resourceType === ResourceType.TOPIC ? 'Topic' : 'Broker'
    return change(`${type}:${resourceName}`, errorCode, shownConfigs(configs, errorCode))
  })
}

const row = <Request, Response>(
  describe: Describe<Request, Response>,
): Describe<unknown, unknown> => describe as Describe<unknown, unknown>

/** The descriptions by API key. Renewing or expiring a token is recorded by its handler. */
export const ADMIN_CHANGES: Readonly<Record<number, Describe<unknown, unknown>>> = {
  19: row<api19.CreateTopicsRequest, api19.CreateTopicsResponse>(({ topics }, response) => {
    const asked = groupBy(topics, ({ name }) => name)
    return each(response.topics, ({ name, errorCode, numPartitions, replicationFactor }) => {
      const topic = asked(name)[0]
      const configs = shownConfigs(topic?.configs, errorCode)
      return change(`Topic:${name}`, errorCode, {
        numPartitions,
        replicationFactor,
        configs,
        assignments: topic?.assignments,
      })
    })
  }),
  20: row<api20.DeleteTopicsRequest, api20.DeleteTopicsResponse>((_, { responses }) =>
    each(responses, ({ name, topicId, errorCode }) =>
      change(`Topic:${name ?? topicId}`, errorCode, { topicId }),
    ),
  ),
  21: row<api21.DeleteRecordsRequest, api21.DeleteRecordsResponse>((_, { topics }) =>
    each(topics, ({ name, partitions }) =>
      each(partitions, ({ partitionIndex, lowWatermark, errorCode }) =>
        change(`Topic:${name}`, errorCode, { partitionIndex, lowWatermark }),
      ),
    ),
  ),
  30: row<api30.CreateAclsRequest, api30.CreateAclsResponse>(({ creations }, { results }) =>
    creations.map((acl, at) =>
      aclChange({ ...acl, patternType: acl.resourcePatternType }, results?.[at]?.errorCode),
    ),
  ),
  31: row<api31.DeleteAclsRequest, api31.DeleteAclsResponse>(({ filters }, { filterResults }) =>
    filters.flatMap((filter, at) => {
      const { errorCode = 0, matchingAcls } = filterResults?.[at] ?? {}
      if (errorCode !== 0) return change(CLUSTER, errorCode, filter)
      return each(matchingAcls, (acl) => aclChange(acl as WireAcl, acl.errorCode))
    }),
  ),
  33: row<api33.AlterConfigsRequest, api33.AlterConfigsResponse>(configChanges),
  37: row<api37.CreatePartitionsRequest, api37.CreatePartitionsResponse>(
    ({ topics }, { results }) => {
      const asked = groupBy(topics, ({ name }) => name)
      return each(results, ({ name, errorCode }) =>
        change(`Topic:${name}`, errorCode, { count: asked(name)[0]?.count }),
      )
    },
  ),
  38: row<api38.CreateDelegationTokenRequest, api38.CreateDelegationTokenResponse>(
    ({ renewers }, { tokenId = '', errorCode, principalName, maxTimestampMs }) => [
      change(`DelegationToken:${tokenId}`, errorCode, {
        owner: principalName,
        renewers,
        maxTimestampMs,
      }),
    ],
  ),
  42: row<api42.DeleteGroupsRequest, api42.DeleteGroupsResponse>((_, { results }) =>
    each(results, ({ groupId, errorCode }) => change(`Group:${groupId}`, errorCode, 'deleted')),
  ),
  43: row<api43.ElectLeadersRequest, api43.ElectLeadersResponse>(
    ({ electionType }, { errorCode = 0, replicaElectionResults }) =>
      errorCode !== 0
        ? [change(CLUSTER, errorCode, { electionType })]
        : each(replicaElectionResults, ({ topic, partitionResult }) =>
            each(partitionResult, ({ partitionId, errorCode }) =>
              change(`Topic:${topic}`, errorCode, { partitionId, electionType }),
            ),
          ),
  ),
  44: row<api44.IncrementalAlterConfigsRequest, api44.IncrementalAlterConfigsResponse>(
    configChanges,
  ),
  45: row<api45.AlterPartitionReassignmentsRequest, api45.AlterPartitionReassignmentsResponse>(
    ({ topics }, { errorCode = 0, responses }) => {
      if (errorCode !== 0) return [change(CLUSTER, errorCode, topics)]
      const moves = topics.flatMap(({ name, partitions }) =>
        partitions.map((move) => ({ name, ...move })),
      )
      const asked = groupBy(moves, ({ name, partitionIndex }) => `${name}/${partitionIndex}`)
      return each(responses, ({ name, partitions }) =>
        each(partitions, ({ partitionIndex, errorCode }) =>
          change(`Topic:${name}`, errorCode, asked(`${name}/${partitionIndex}`)),
        ),
      )
    },
  ),
  47: row<api47.OffsetDeleteRequest, api47.OffsetDeleteResponse>(
    ({ groupId }, { errorCode = 0, topics }) =>
      errorCode !== 0
        ? [change(`Group:${groupId}`, errorCode, '')]
        : each(topics, ({ name, partitions }) =>
            each(partitions, ({ partitionIndex, errorCode }) =>
              change(`Group:${groupId}`, errorCode, { topic: name, partitionIndex }),
            ),
          ),
  ),
  49: row<api49.AlterClientQuotasRequest, api49.AlterClientQuotasResponse>(
    ({ entries }, response) => {
      // The response may list the components of an entity in another order.
      const keyOf = (entity: readonly { entityType?: string | undefined }[] = []): string =>
        JSON.stringify(sortedEntity(entity))
      const asked = groupBy(entries, ({ entity }) => keyOf(entity))
      return each(response.entries, ({ entity, errorCode }) =>
        change(CLUSTER, errorCode, asked(keyOf(entity))[0] ?? ''),
      )
    },
  ),
  51: row<api51.AlterUserScramCredentialsRequest, api51.AlterUserScramCredentialsResponse>(
    ({ deletions, upsertions }, { results }) => {
      const deleted = groupBy(deletions, ({ name }) => name)
      const set = groupBy(upsertions, ({ name }) => name)
      return each(results, ({ user, errorCode }) =>
        change(`User:${user}`, errorCode, {
          deleted: deleted(user).map(({ mechanism }) => SCRAM[mechanism]),
          set: set(user).map(({ mechanism, iterations }) => ({
            mechanism: SCRAM[mechanism],
            iterations,
          })),
        }),
      )
    },
  ),
  57: row<api57.UpdateFeaturesRequest, api57.UpdateFeaturesResponse>(
    ({ featureUpdates }, { errorCode }) => [change(CLUSTER, errorCode, featureUpdates)],
  ),
  64: row<api64.UnregisterBrokerRequest, api64.UnregisterBrokerResponse>(
    ({ brokerId }, { errorCode }) => [change(`Broker:${brokerId}`, errorCode, 'removed')],
  ),
  1001: row<api1001.AlterClusterRequest, api1001.AlterClusterResponse>(
    (request, { errorCode, outcomes }) => [
      change(CLUSTER, errorCode, {
        ...request,
        action: Object.entries(ClusterAction).find(([, code]) => code === request.action)?.[0],
        errorCodes: outcomes?.map(({ code }) => code),
      }),
    ],
  ),
  1003: row<api1003.AlterRolesRequest, api1003.AlterRolesResponse>(({ changes }, { results }) =>
    changes.map(({ role, principal, isMember }, at) =>
      change(
        `Role:${role}`,
        results?.[at]?.errorCode,
        `${isMember ? 'add' : 'remove'} ${principal}`,
      ),
    ),
  ),
}
