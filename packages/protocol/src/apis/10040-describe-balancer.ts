/**
 * DescribeBalancer (10040), an Ottla extension. Returns the status of the continuous balancer, if the broker's process
 * hosts it.
 */
import { api } from '../codec.ts'
import { bool, bytes, int16, int32 } from '../types.ts'

export const DescribeBalancer = api(10_040, 'DescribeBalancer', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The broker's `balancer.enable`. */
    isEnabled:      bool.default(false),
    /** The JSON of a `BalancerStatus`, which the broker only passes on. */
    status:         bytes.nullable().default(null),
  },
})
