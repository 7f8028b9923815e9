/** RenewDelegationToken (39). Extends the lifetime of a delegation token. */
import { api } from '../codec.ts'
import { bytes, expiry64, int16, int32, int64Saturating } from '../types.ts'

export const RenewDelegationToken = api(39, 'RenewDelegationToken', {
  versions: [1, 2], servedFrom: 0, flexible: 2, listeners: ['broker', 'controller'],
}, {
  request: {
    hmac:          bytes,
    renewPeriodMs: int64Saturating,
  },
  response: {
    errorCode:         int16,
    expiryTimestampMs: expiry64,
    throttleTimeMs:    int32.default(0),
  },
})
