/** The decisions about which records a consumer treats as processed. */
import type { DecidingFile } from '../deciding-files.ts'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: 'packages/client/src/consumer/group/delivery.ts',
    decides: ['acknowledged'],
    functions: ['accepts'],
    tests: ['../*.test.ts', './*.test.ts'],
  },
]
