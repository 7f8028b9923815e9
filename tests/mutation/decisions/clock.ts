/** The decisions about the time by which data is deleted. */
import type { DecidingFile } from '../deciding-files.ts'

const CLOCK = 'packages/broker/src/cluster/clock'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: `${CLOCK}/deletion-time.ts`,
    decides: ['deleted'],
    functions: ['decideDeletionTime', 'resumeJump', 'ownTime'],
    equivalent: [['offsetMs === undefined → false', 'The time is then NaN, which fails the comparison.']],
  },
  { path: `${CLOCK}/deletion-clock.ts`, decides: ['deleted'], functions: ['deletionMs', '#round', 'storedTimeIn'] },
]
