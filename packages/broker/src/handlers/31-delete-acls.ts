/** DeleteAcls (31): deletes the ACLs that match the filters, and returns them. */

import { type Acl, type AclFilter, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { checkAclRequest, codesOf, filterCodes, filterOf, rejectUnknown } from './request/acl-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { errorFields, invalidRequest } from './request/reply-errors.ts'

type Response = ResponseInputOf<typeof DeleteAcls>
type Parts = Pick<BrokerParts, 'config' | 'controllerAs'>

export function deleteAcls(parts: Parts): ServedApi<typeof DeleteAcls> {
  const handle: Handler<typeof DeleteAcls> = (context, { filters }) => {
    rejectUnknown(filters.map(filterCodes))
    checkAclRequest(parts, context, 'alter')
    return remove(parts.controllerAs(context), filters)
  }
  return serve(DeleteAcls, handle, ({ filters }, { code, message }) => ({
    filterResults: filters.map(() => ({ errorCode: code, errorMessage: message, matchingAcls: [] })),
  }))
}

async function remove(
  controller: ControllerClient,
  requested: RequestOf<typeof DeleteAcls>['filters'],
): Promise<Response> {
  const filters = requested.map(filterOf)
  const known = filters.filter((filter): filter is AclFilter => filter !== null)
  const found = known.length === 0 ? [] : await controller.deleteAcls(known)
  if (found instanceof ProtocolError) throw found
  const byFilter = new Map(known.map((filter, i) => [filter, found[i]!]))
  return {
    filterResults: filters.map((filter) => {
      if (filter !== null) return { ...errorFields(null), matchingAcls: byFilter.get(filter)!.map(deletedAcl) }
      const message = 'The ACL filter contains an unknown resource type, pattern type, operation or permission type'
      return { ...errorFields(invalidRequest(message)), matchingAcls: [] }
    }),
  }
}

function deletedAcl(acl: Acl): Response['filterResults'][number]['matchingAcls'][number] {
  const { resourceName, principal, host } = acl
  return { ...errorFields(null), ...codesOf(acl), resourceName, principal, host }
}
