/**
 * CreateAcls (30): creates ACLs. Valid ACLs are created even if others are rejected. Unlike Kafka, Ottla rejects a host
 * or principal that cannot match any client, because an ineffective DENY rule could otherwise go unnoticed.
 */

import { isHostOfClients } from '@ottla/base'
import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type Acl,
  isGroupPrincipal,
  isOfClients,
  nameOfCode,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import { groupAclRejection } from '../security/group-acls.ts'
import { checkAclRequest, rejectUnknown } from './request/acl-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { errorFields, invalidRequest } from './request/reply-errors.ts'

type Creation = RequestOf<typeof CreateAcls>['creations'][number]
type Parts = Pick<BrokerParts, 'config' | 'image' | 'controllerAs'>

export function createAcls(parts: Parts): ServedApi<typeof CreateAcls> {
  const handle: Handler<typeof CreateAcls> = (context, { creations }) => {
    rejectUnknown(creations.map((creation) => ({ ...creation, patternType: creation.resourcePatternType })))
    checkAclRequest(parts, context, 'alter')
    const ofGroups = groupAclRejection(parts.image())
    const requested = creations.map((creation) => (isGroupPrincipal(creation.principal) && ofGroups) || aclOf(creation))
    return create(parts.controllerAs(context), requested)
  }
  return serve(CreateAcls, handle, ({ creations }, { code, message }) => ({
    results: creations.map(() => ({ errorCode: code, errorMessage: message })),
  }))
}

async function create(
  controller: ControllerClient,
  requested: readonly (Acl | ProtocolError)[],
): Promise<ResponseInputOf<typeof CreateAcls>> {
  const good = requested.filter((acl): acl is Acl => !(acl instanceof ProtocolError))
  const outcomes = good.length === 0 ? [] : await controller.createAcls(good)
  const byAcl = new Map(good.map((acl, i) => [acl, outcomes[i]]))
  return {
    results: requested.map((acl) => {
      const outcome = acl instanceof ProtocolError ? acl : byAcl.get(acl)
      // Unlike other responses, CreateAcls returns an empty error message on success.
      return outcome instanceof ProtocolError ? errorFields(outcome) : { errorCode: 0, errorMessage: '' }
    }),
  }
}

function aclOf(creation: Creation): Acl | ProtocolError {
  const { resourceName, principal, host } = creation
  const resourceType = nameOfCode(ACL_RESOURCE_TYPES, creation.resourceType)
  const patternType = nameOfCode(ACL_PATTERN_TYPES, creation.resourcePatternType)
  const operation = nameOfCode(ACL_OPERATIONS, creation.operation)
  const permission = nameOfCode(ACL_PERMISSIONS, creation.permissionType)
  if (resourceType === undefined) return invalidRequest(`Invalid resource type ${creation.resourceType}`)
  if (patternType === undefined) return invalidRequest(`Invalid pattern type ${creation.resourcePatternType}`)
  if (operation === undefined) return invalidRequest(`Invalid operation ${creation.operation}`)
  if (permission === undefined) return invalidRequest(`Invalid permission type ${creation.permissionType}`)
  if (resourceType === 'cluster' && resourceName !== CLUSTER_RESOURCE_NAME) {
    return invalidRequest(`The only valid name for the CLUSTER resource is ${CLUSTER_RESOURCE_NAME}`)
  }
  if (resourceName === '') return invalidRequest('Invalid empty resource name')
  if (!isOfClients(principal))
    return invalidRequest(
      `Invalid principal "${principal}": it cannot match any client; expected User:NAME, such as User:alice, or Group:NAME`,
    )
  if (!isHostOfClients(host)) {
    return invalidRequest(`Invalid host "${host}": expected an IP address, a range such as 10.0.0.0/8, or * for all`)
  }
  return { resourceType, patternType, resourceName, principal, host, operation, permission }
}
