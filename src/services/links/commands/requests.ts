// Sends requests to the Links API. Each can be repeated, so it outlasts the crash of a broker.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { operation } from '../../../kafka-connection/dialer.ts'
import type { Client } from '../../../manage/client/client.ts'
import { retrying } from '../../../manage/client/retry.ts'
import type { Role } from '../../../cluster/links/state.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { linksRequest, linksResponse } from '../../../wire/links.ts'
import type { SourceTopic } from '../core/plan.ts'
import type { LinkRequest, LinkStatus } from '../ports/links.ts'

const LINKS = operation(linksRequest, linksResponse)

/** Returns all links for `list`, and otherwise the named one, unless it is gone. */
export const requestLinks = (client: Client, request: LinkRequest): Promise<LinkStatus[]> =>
  retrying(client.stopped, async () => {
    const response = await client.callAny(LINKS, { body: encodeValues([request]) })
    const { errorCode, errorMessage } = response
    if (errorCode === ErrorCode.NONE) return decodeValues(response.body)[0] as LinkStatus[]
    const text = errorMessage ?? `Cannot ${request.action} the link`
    throw errorCode === ErrorCode.OPERATION_NOT_ATTEMPTED
      ? new OperatingError('retry', text)
      : new KafkaError(errorCode, text)
  })

/** Returns the named link. Throws if it is gone. */
export async function requestLink(client: Client, request: LinkRequest): Promise<LinkStatus> {
  const [status] = await requestLinks(client, request)
  if (status !== undefined) return status
  throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `The link ${request.name} has been deleted`)
}

/** Returns the roles by topic name. It finds none in Kafka, or without the right to see links. */
export async function requestRoles(client: Client): Promise<Map<string, Role | undefined>> {
  const body = encodeValues([{ action: 'topics', version: 0 }])
  const response = await client.callAny(LINKS, { body }).catch(() => null)
  if (response?.errorCode !== ErrorCode.NONE) return new Map()
  const { topics } = decodeValues(response.body)[0] as { topics: SourceTopic[] | null }
  return new Map(topics?.map(({ name, role }) => [name, role]))
}
