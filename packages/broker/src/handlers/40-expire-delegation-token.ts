/** ExpireDelegationToken (40): sets a token's expiry time, or removes the token immediately. */

import { ExpireDelegationToken } from '@ottla/protocol/apis/40-expire-delegation-token.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { alterToken, checkTokenClient, TokenHmacs, timeOfFailure } from './request/token-requests.ts'

export function expireDelegationToken(
  parts: Pick<BrokerParts, 'config' | 'image' | 'newestImage' | 'controllerAs'>,
): ServedApi<typeof ExpireDelegationToken> {
  const hmacs = new TokenHmacs()
  const handle: Handler<typeof ExpireDelegationToken> = (context, { hmac, expiryTimePeriodMs: periodMs }) => {
    checkTokenClient(context, parts.config())
    const altered = alterToken(parts, context, { hmacs, hmac: Buffer.from(hmac), action: 'expire', periodMs })
    return altered.then((expiryTimestampMs) => ({ errorCode: 0, expiryTimestampMs }))
  }
  return serve(ExpireDelegationToken, handle, (_, { code }) => ({
    errorCode: code,
    expiryTimestampMs: timeOfFailure(code),
  }))
}
