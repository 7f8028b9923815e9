/**
 * RenewDelegationToken (39): extends a token's expiry time, up to the maximum lifetime that was set at its creation.
 */

import { RenewDelegationToken } from '@ottla/protocol/apis/39-renew-delegation-token.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { alterToken, checkTokenClient, TokenHmacs, timeOfFailure } from './request/token-requests.ts'

export function renewDelegationToken(
  parts: Pick<BrokerParts, 'config' | 'image' | 'newestImage' | 'controllerAs'>,
): ServedApi<typeof RenewDelegationToken> {
  const hmacs = new TokenHmacs()
  const handle: Handler<typeof RenewDelegationToken> = (context, { hmac, renewPeriodMs: periodMs }) => {
    checkTokenClient(context, parts.config())
    const altered = alterToken(parts, context, { hmacs, hmac: Buffer.from(hmac), action: 'renew', periodMs })
    return altered.then((expiryTimestampMs) => ({ errorCode: 0, expiryTimestampMs }))
  }
  return serve(RenewDelegationToken, handle, (_, { code }) => ({
    errorCode: code,
    expiryTimestampMs: timeOfFailure(code),
  }))
}
