/** ExpireDelegationToken (40). Expires a delegation token, or shortens its lifetime. */
import { api } from '../codec.ts'
import { bytes, expiry64, int16, int32, int64Saturating } from '../types.ts'

export const ExpireDelegationToken = api(40, 'ExpireDelegationToken', {
  versions: [1, 2], servedFrom: 0, flexible: 2, listeners: ['broker', 'controller'],
}, {
  request: {
    hmac:               bytes,
    expiryTimePeriodMs: int64Saturating,
  },
  response: {
    errorCode:         int16,
    expiryTimestampMs: expiry64,
    throttleTimeMs:    int32.default(0),
  },
})
