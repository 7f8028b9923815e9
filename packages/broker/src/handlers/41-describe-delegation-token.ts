/**
 * DescribeDelegationToken (41): returns the tokens that the client owns, has requested, may renew, or is authorized to
 * describe. There may be thousands of tokens, so they are scanned in time slices that yield to the event loop.
 */

import type { MetadataImage, TokenImage } from '@ottla/metadata'
import type { ResponseInputOf } from '@ottla/protocol'
import { DescribeDelegationToken } from '@ottla/protocol/apis/41-describe-delegation-token.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { checkTokenClient, principalParts, secretKeyOf, TokenHmacs } from './request/token-requests.ts'

type Row = ResponseInputOf<typeof DescribeDelegationToken>['tokens'][number]

export function describeDelegationToken(
  parts: Pick<BrokerParts, 'config' | 'image' | 'timers'>,
): ServedApi<typeof DescribeDelegationToken> {
  const hmacs = new TokenHmacs()
  const handle: Handler<typeof DescribeDelegationToken> = (context, { owners }) => {
    checkTokenClient(context, parts.config())
    const secretKey = secretKeyOf(parts.config())
    const wanted =
      owners && new Set(owners.map(({ principalType, principalName }) => `${principalType}:${principalName}`))
    const rows = visibleRows(parts.image(), context, { wanted, hmacOf: (token) => hmacs.of(token, secretKey) })
    return parts.timers.scheduler.finish('background', rows).then((tokens) => ({ errorCode: 0, tokens }))
  }
  return serve(DescribeDelegationToken, handle, (_, { code }) => ({ errorCode: code, tokens: [] }))
}

/** Only tokens that match a principal in `wanted` are returned. If `wanted` is null, all tokens match. */
function* visibleRows(
  { tokens }: Pick<MetadataImage, 'tokens'>,
  context: RequestContext,
  query: { readonly wanted: ReadonlySet<string> | null; readonly hmacOf: (token: TokenImage) => Buffer },
): Generator<void, Row[]> {
  const { wanted, hmacOf } = query
  const rows: Row[] = []
  for (const token of tokens.values()) {
    if (context.closed.aborted) return []
    const isWanted = wanted === null || principalsOf(token).some((principal) => wanted.has(principal))
    if (isWanted && mayDescribe(context, token)) rows.push(rowOf(token, context, hmacOf(token)))
    yield
  }
  return rows
}

function principalsOf({ owner, requester, renewers }: TokenImage): string[] {
  return [owner, requester, ...renewers]
}

function mayDescribe(context: RequestContext, token: TokenImage): boolean {
  return (
    principalsOf(token).includes(context.principal) ||
    context.authorize('describe', 'delegationToken', token.id) ||
    context.authorize('describeTokens', 'user', token.owner)
  )
}

function rowOf(token: TokenImage, { apiVersion }: RequestContext, hmac: Buffer): Row {
  const requester = principalParts(token.requester)
  return {
    ...principalParts(token.owner),
    ...(apiVersion < 3
      ? {}
      : {
          tokenRequesterPrincipalType: requester.principalType,
          tokenRequesterPrincipalName: requester.principalName,
        }),
    issueTimestamp: token.issuedMs,
    expiryTimestamp: token.expiryMs,
    maxTimestamp: token.maxMs,
    tokenId: token.id,
    hmac,
    renewers: token.renewers.map(principalParts),
  }
}
