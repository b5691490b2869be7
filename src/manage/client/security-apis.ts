// The APIs for users, ACLs, roles, quotas and delegation tokens. They are separate from
// apis.ts so that other commands do not load their schemas.
import { alterAccessRequest, alterAccessResponse, expireTokenResponse } from '../../wire/access.ts'
import { createdAclsResponse, deletedAclsResponse } from '../../wire/access.ts'
import { describeAclsRequest, describeAclsResponse } from '../../wire/messages/29-describe-acls.ts'
import { createAclsRequest } from '../../wire/messages/30-create-acls.ts'
import { deleteAclsRequest } from '../../wire/messages/31-delete-acls.ts'
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import { expireDelegationTokenRequest } from '../../wire/messages/40-expire-delegation-token.ts'
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from '../../wire/messages/49-alter-client-quotas.ts'
import {
  alterRolesRequest,
  alterRolesResponse,
  describeRolesRequest,
  describeRolesResponse,
} from '../../wire/roles.ts'
import {
  alterUsersRequest,
  alterUsersResponse,
  describeUsersRequest,
  describeUsersResponse,
} from '../../wire/users.ts'
import { operation } from '../../kafka-connection/dialer.ts'
import type { OperationOf } from './apis.ts'

/** DescribeAcls. */
export const describeAcls: OperationOf<typeof describeAclsRequest, typeof describeAclsResponse> =
  operation(describeAclsRequest, describeAclsResponse)
/** CreateAcls. */
export const createAcls: OperationOf<typeof createAclsRequest, typeof createdAclsResponse> =
  operation(createAclsRequest, createdAclsResponse)
/** DeleteAcls. */
export const deleteAcls: OperationOf<typeof deleteAclsRequest, typeof deletedAclsResponse> =
  operation(deleteAclsRequest, deletedAclsResponse)
/** CreateDelegationToken. */
export const createDelegationToken: OperationOf<
  typeof createDelegationTokenRequest,
  typeof createDelegationTokenResponse
> = operation(createDelegationTokenRequest, createDelegationTokenResponse)
/** RenewDelegationToken. */
export const renewDelegationToken: OperationOf<
  typeof renewDelegationTokenRequest,
  typeof renewDelegationTokenResponse
> = operation(renewDelegationTokenRequest, renewDelegationTokenResponse)
/** ExpireDelegationToken. */
export const expireDelegationToken: OperationOf<
  typeof expireDelegationTokenRequest,
  typeof expireTokenResponse
> = operation(expireDelegationTokenRequest, expireTokenResponse)
/** DescribeDelegationToken. */
export const describeDelegationToken: OperationOf<
  typeof describeDelegationTokenRequest,
  typeof describeDelegationTokenResponse
> = operation(describeDelegationTokenRequest, describeDelegationTokenResponse)
/** DescribeClientQuotas. */
export const describeClientQuotas: OperationOf<
  typeof describeClientQuotasRequest,
  typeof describeClientQuotasResponse
> = operation(describeClientQuotasRequest, describeClientQuotasResponse)
/** AlterClientQuotas. */
export const alterClientQuotas: OperationOf<
  typeof alterClientQuotasRequest,
  typeof alterClientQuotasResponse
> = operation(alterClientQuotasRequest, alterClientQuotasResponse)
/** DescribeUserScramCredentials. */
export const describeUserScramCredentials: OperationOf<
  typeof describeUsersRequest,
  typeof describeUsersResponse
> = operation(describeUsersRequest, describeUsersResponse)
/** AlterUserScramCredentials. */
export const alterUserScramCredentials: OperationOf<
  typeof alterUsersRequest,
  typeof alterUsersResponse
> = operation(alterUsersRequest, alterUsersResponse)
/** DescribeRoles, which only Stratalog serves. */
export const describeRoles: OperationOf<typeof describeRolesRequest, typeof describeRolesResponse> =
  operation(describeRolesRequest, describeRolesResponse)
/** AlterRoles, which only Stratalog serves. */
export const alterRoles: OperationOf<typeof alterRolesRequest, typeof alterRolesResponse> =
  operation(alterRolesRequest, alterRolesResponse)
/** AlterAccess, which only Stratalog serves. */
export const alterAccess: OperationOf<typeof alterAccessRequest, typeof alterAccessResponse> =
  operation(alterAccessRequest, alterAccessResponse)
