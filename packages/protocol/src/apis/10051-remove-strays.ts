/**
 * RemoveStrays (10051), an Ottla extension. Removes directories that DescribeStrays has listed. A name that is no stray
 * is ignored.
 */
import { api } from '../codec.ts'
import { array, int16, int32, string } from '../types.ts'

export const RemoveStrays = api(10_051, 'RemoveStrays', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    strays: array({
      logDir: string,
      name:   string,
    }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
  },
})
