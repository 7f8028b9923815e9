/**
 * DescribeElections (10014), an Ottla extension. Asks the controller what it will do about each partition that has no
 * leader. It omits the partitions that wait neither for a broker nor for a timeout.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeElections = api(10_014, 'DescribeElections', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** Empty if the broker is not the controller. */
    partitions:     array({
      topic:     string,
      partition: int32,
      /** The unavailable brokers that have, or may have, all committed records. */
      awaited:   array(int32),
      /** The longest time until the controller elects a leader without these brokers, or -1 if it never will. */
      dueInMs:   int64,
    }),
  },
})
