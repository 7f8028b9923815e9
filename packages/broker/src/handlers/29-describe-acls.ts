/** DescribeAcls (29): returns the ACLs that match a filter, grouped by resource pattern. */

import { findAcls } from '@ottla/metadata'
import type { ResponseInputOf } from '@ottla/protocol'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { checkAclRequest, codesOf, filterCodes, filterOf, rejectUnknown } from './request/acl-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

type Resource = ResponseInputOf<typeof DescribeAcls>['resources'][number]

export function describeAcls(parts: Pick<BrokerParts, 'config' | 'image'>): ServedApi<typeof DescribeAcls> {
  const handle: Handler<typeof DescribeAcls> = (context, request) => {
    rejectUnknown([filterCodes(request)])
    checkAclRequest(parts, context, 'describe')
    const filter = filterOf(request)
    const found = filter === null ? [] : findAcls(parts.image(), filter)
    const byPattern = Map.groupBy(found, (acl) => JSON.stringify([acl.resourceType, acl.patternType, acl.resourceName]))
    const resources = byPattern.values().map((acls): Resource => {
      const [{ resourceName }] = acls as [(typeof acls)[number]]
      const { resourceType, patternType } = codesOf(acls[0]!)
      const entries = acls.map((acl) => {
        const { operation, permissionType } = codesOf(acl)
        return { principal: acl.principal, host: acl.host, operation, permissionType }
      })
      return { resourceType, resourceName, patternType, acls: entries }
    })
    return { errorCode: 0, errorMessage: '', resources: [...resources] }
  }
  return serve(DescribeAcls, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    resources: [],
  }))
}
