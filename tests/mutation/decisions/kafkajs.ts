/** The decisions about which messages a consumer of the kafkajs adapter treats as processed. */
import type { DecidingFile } from '../deciding-files.ts'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: 'packages/kafkajs/src/adapter/consumer/progress.ts',
    decides: ['acknowledged'],
    functions: ['startOf', 'isRecreated', 'offsetAfter', 'offsetToCommit', 'continuationOf'],
  },
]
