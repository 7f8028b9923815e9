/**
 * TrustClock (10013), an Ottla extension. Tells a broker that its machine's clock is right, so that the time in which
 * no broker was running counts as age.
 */
import { api } from '../codec.ts'
import { bool, int16, int32, int64 } from '../types.ts'

export const TrustClock = api(10_013, 'TrustClock', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The time of the machine's clock. */
    timeMs:         int64,
    /** False if other brokers contradict the clock. */
    isTrusted:      bool,
  },
})
