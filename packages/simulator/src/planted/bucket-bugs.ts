/** Bugs that let `ottla bucket` succeed although it leaves records behind. Pure data; see bugs.ts. */
import type { PlantedBug } from './plant.ts'

const MODEL = 'packages/bucket/src/recovery-model.test.ts'
const RECOVERY = 'bucket/src/recovery.ts'

export const BUCKET_BUGS: readonly PlantedBug[] = [
  {
    name: 'lost-page-hides-loss',
    focus: MODEL,
    what: 'Recovery does not report a segment that is lost together with its manifest page',
    edits: [{ file: RECOVERY, from: '[...segments, ...unknown]', to: '[...segments]' }],
  },
  {
    name: 'rejected-records-hide-loss',
    focus: MODEL,
    what: 'Recovery from a stale manifest returns quarantined records in place of the lost records that replaced them',
    edits: [{ file: RECOVERY, from: 'replacedFrom(folder))', to: 'Infinity)' }],
  },
  {
    name: 'second-attach-ignores-epochs',
    focus: MODEL,
    what: 'A second attach succeeds although an unclean election has replaced records in the source',
    edits: [{ file: 'bucket/src/attached-partition.ts', from: 'isRestored || isReplaced', to: 'isRestored' }],
  },
]
