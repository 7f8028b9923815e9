/**
 * CreateDelegationToken (38): creates a token with which applications authenticate on behalf of their user (KIP-48).
 */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { tokenHmac } from '../security/sasl/scram-credential-lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'
import {
  checkKeepsGroups,
  checkTokenClient,
  principalParts,
  secretKeyOf,
  timeOfFailure,
} from './request/token-requests.ts'

type Parts = Pick<BrokerParts, 'config' | 'image' | 'controllerAs'>
type Request = RequestOf<typeof CreateDelegationToken>
type Reply = ResponseInputOf<typeof CreateDelegationToken>

export function createDelegationToken(parts: Parts): ServedApi<typeof CreateDelegationToken> {
  const handle: Handler<typeof CreateDelegationToken> = (context, request) => {
    const { ownerPrincipalType: type, ownerPrincipalName: name } = request
    const owner = name ? `${type ?? 'User'}:${name}` : context.principal
    const principals = { ...principalParts(owner), ...requesterOf(context) }
    return create(parts, { context, request, owner }).catch((error: unknown) => {
      return { ...failed(errorCode(protocolErrorOf(error).error)), ...principals }
    })
  }
  return serve(CreateDelegationToken, handle, (_, { code }) => ({
    ...failed(code),
    principalType: '',
    principalName: '',
  }))
}

async function create(
  { config, image, controllerAs }: Parts,
  { context, request, owner }: { context: RequestContext; request: Request; owner: string },
): Promise<Reply> {
  checkTokenClient(context, config())
  if (owner === context.principal) checkKeepsGroups(context, image())
  if (owner !== context.principal && !context.authorize('createTokens', 'user', owner)) {
    throw new ProtocolError('DELEGATION_TOKEN_AUTHORIZATION_FAILED')
  }
  const renewers = request.renewers.map(({ principalType, principalName }) => {
    if (principalType !== 'User') throw new ProtocolError('INVALID_PRINCIPAL_TYPE')
    return `${principalType}:${principalName}`
  })
  const secretKey = secretKeyOf(config())
  const command = { owner, requester: context.principal, renewers, lifetimeMs: request.maxLifetimeMs }
  const token = await controllerAs(context).createToken(command)
  if (token instanceof ProtocolError) throw token
  return {
    errorCode: 0,
    ...principalParts(owner),
    ...requesterOf(context),
    issueTimestampMs: token.issuedMs,
    expiryTimestampMs: token.expiryMs,
    maxTimestampMs: token.maxMs,
    tokenId: token.id,
    hmac: tokenHmac(secretKey, token.id),
  }
}

function failed(code: number): Omit<Reply, 'principalType' | 'principalName'> {
  const timeMs = timeOfFailure(code)
  const times = { issueTimestampMs: timeMs, expiryTimestampMs: timeMs, maxTimestampMs: timeMs }
  return { errorCode: code, ...times, tokenId: '', hmac: Buffer.alloc(0) }
}

function requesterOf({ apiVersion, principal }: RequestContext): Partial<Reply> {
  if (apiVersion < 3) return {}
  const { principalType, principalName } = principalParts(principal)
  return { tokenRequesterPrincipalType: principalType, tokenRequesterPrincipalName: principalName }
}
