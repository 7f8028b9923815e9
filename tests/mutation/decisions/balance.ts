/** The decisions about which replicas a reassignment may remove. */
import type { DecidingFile } from '../deciding-files.ts'

export const DECIDING_FILES: readonly DecidingFile[] = [
  { path: 'packages/balance/src/redundancy.ts', decides: ['deleted'], functions: ['weakening', 'weakenedBy'] },
]
