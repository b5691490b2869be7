// CreateAcls adds ACLs and responds once this broker enforces them. As in Kafka, a resource need
// not exist. The broker logs a warning for an ACL that matches nothing, because that is often a
// typo.
// v2 flexible · v3 user resources (KIP-373).
import type { ClusterImage } from '../../cluster/image.ts'
import type { Acl } from '../../security/acl/acl.ts'
import { Operation, PatternType, ResourceType, WILDCARD } from '../../security/acl/acl.ts'
import { aclText } from '../../security/acl/names.ts'
import { whyUnmatchable } from '../../security/acl/validation.ts'
import type {
  AclCreation,
  CreateAclsRequest,
  CreateAclsResponse,
} from '../../wire/messages/30-create-acls.ts'
import { createAclsRequest, createAclsResponse } from '../../wire/messages/30-create-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { onAcls, resultsOf } from './shared/acl-admin.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const aclOf = ({ resourcePatternType, permissionType, ...rest }: AclCreation): Acl => ({
  ...rest,
  patternType: resourcePatternType,
  permission: permissionType,
})

function missingTopic(image: ClusterImage, acl: Acl): string | null {
  const { resourceType, patternType, resourceName } = acl
  if (resourceType !== ResourceType.TOPIC || patternType !== PatternType.LITERAL) return null
  if (resourceName === WILDCARD || image.topicByName(resourceName) !== undefined) return null
  return 'The topic does not exist. Check the name, or create the topic.'
}

/** Handles CreateAcls. */
const createAcls =
  ({
    controller,
    image,
    telemetry,
  }: ApiDeps): Handler<CreateAclsRequest, Input<CreateAclsResponse>> =>
  async ({ creations }) => {
    const acls = creations.map(aclOf)
    const results = await resultsOf(acls, controller.createAcls(acls))
    const idle = acls.flatMap((acl, at) => {
      if (results[at]?.errorCode !== 0) return []
      const fix = whyUnmatchable(acl) ?? missingTopic(image(), acl)
      return fix === null ? [] : { acl: aclText(acl), fix }
    })
    if (idle.length > 0)
      telemetry.log('warn', 'new ACL matches nothing', { ...idle[0], count: idle.length })
    return { results }
  }

/** The CreateAcls API. */
export const createAclsApi: Api = defineApi({
  key: 30,
  minVersion: 1,
  maxVersion: 3,
  request: createAclsRequest,
  response: createAclsResponse,
  access: onAcls(Operation.ALTER, ({ creations }: CreateAclsRequest, denial) => ({
    results: creations.map(() => denial),
  })),
  handler: createAcls,
})
