/**
 * DescribeStrays (10050), an Ottla extension. Lists the partition directories on a broker's disks that no replica uses.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeStrays = api(10_050, 'DescribeStrays', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    strays:         array({
      logDir:    string,
      name:      string,
      sizeBytes: int64,
      /** Why the broker has not removed it. */
      reason:    string,
    }),
  },
})
