/**
 * VerifyLink (10011), an Ottla extension: compares this cluster with the source of a link, using `link/comparison.ts`.
 */

import { ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import { VerifyLink } from '@ottla/protocol/apis/10011-verify-link.ts'
import type { AclOperation } from '../security/authorizer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Response = ResponseInputOf<typeof VerifyLink>

export function verifyLink(parts: Pick<BrokerParts, 'verifyLink'>): ServedApi<typeof VerifyLink> {
  const handle: Handler<typeof VerifyLink> = async (context, request) => {
    // Both permissions are required, because the response reveals the topics, groups, ACLs and quotas of both clusters.
    const operations: AclOperation[] = ['describe', 'describeConfigs']
    // A proposed link makes the broker connect to an address of the client's choice, so it needs the permission to
    // create a link.
    if (request.proposed.length > 0) operations.push('alterConfigs')
    if (!operations.every((operation) => mayOnCluster(context, operation))) {
      return failed(new ProtocolError('CLUSTER_AUTHORIZATION_FAILED'))
    }
    try {
      return { errorCode: 0, ...(await parts.verifyLink(request)) }
    } catch (error) {
      return failed(protocolErrorOf(error))
    }
  }
  return serve(VerifyLink, handle, (_, error) => failed(error))
}

function failed({ code, message }: { readonly code: number; readonly message?: string | null }): Response {
  return { errorCode: code, errorMessage: message ?? null, topics: [], groupCount: 0, differences: [], unverified: [] }
}
