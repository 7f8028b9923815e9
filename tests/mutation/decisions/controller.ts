/** The decisions of the controller. */
import type { DecidingFile } from '../deciding-files.ts'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: 'packages/broker/src/cluster/controller/partition-change.ts',
    decides: ['elected'],
    functions: ['possibleLeaders'],
  },
]
