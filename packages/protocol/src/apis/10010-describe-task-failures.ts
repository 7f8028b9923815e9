/** DescribeTaskFailures (10010), an Ottla extension. Lists the background tasks of a broker that are failing. */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeTaskFailures = api(10_010, 'DescribeTaskFailures', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    failures:       array({
      task:       string,
      /** The resource for which the task is failing. Empty if the failure is not specific to a resource. */
      subject:    string,
      message:    string,
      durationMs: int64,
    }),
    /** Why a rolling restart must not continue after this broker. Empty if it may. */
    restartProblem: string.tag(0, 0).default('').ignorable(),
  },
})
