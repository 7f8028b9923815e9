/** DescribeLoad (10012), an Ottla extension. Returns how long a broker has been busy. Two responses give its utilization. */
import { api } from '../codec.ts'
import { int16, int32, int64 } from '../types.ts'

export const DescribeLoad = api(10_012, 'DescribeLoad', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs:  int32.default(0),
    errorCode:       int16,
    /** The time since the process started in which its event loop did not wait for events. */
    eventLoopBusyMs: int64.default(-1),
  },
})
