/** The decisions of the broker's retention and compaction. */
import type { DecidingFile } from '../deciding-files.ts'

const MAINTENANCE = 'packages/broker/src/partition/maintenance'

export const DECIDING_FILES: readonly DecidingFile[] = [
  { path: `${MAINTENANCE}/deletion-gate.ts`, decides: ['deleted'], functions: ['permits'] },
  { path: `${MAINTENANCE}/local-retention-rules.ts`, decides: ['deleted'], functions: ['localRetentionRules'] },
  { path: `${MAINTENANCE}/tombstone-retention.ts`, decides: ['deleted'], functions: ['tombstonesDueMs'] },
  { path: `${MAINTENANCE}/lost-files.ts`, decides: ['truncated'], functions: ['lostFileOf', 'mayStartEmpty'] },
  {
    path: `${MAINTENANCE}/log-retention.ts`,
    decides: ['deleted'],
    functions: ['#decide', '#remove', '#copiedEnd', 'isMovable'],
  },
  { path: `${MAINTENANCE}/log-cleaner.ts`, decides: ['deleted'], functions: ['#dirtiest', '#clean', '#noteRemoved'] },
]
