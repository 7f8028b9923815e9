/** Planted bugs in the ranges of files that fetches lend. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const LENT_RANGES = 'storage/src/segment/lent-ranges.ts'

export const RANGE_BUGS: readonly PlantedBug[] = [
  {
    name: 'range-released-early',
    focus: 'slow-readers',
    what: 'A range releases its segment before it has been sent',
    edits: [
      { file: LENT_RANGES, from: '    segment.pin()\n', to: '' },
      { file: LENT_RANGES, from: '    this.segment.unpin()\n', to: '' },
    ],
  },
  {
    name: 'range-sent-after-truncation',
    focus: 'slow-readers',
    what: 'A truncation does not revoke the ranges that it cuts',
    edits: [{ file: LENT_RANGES, from: 'if (isCut && ', to: 'if (false && isCut && ' }],
  },
  {
    name: 'range-pins-forever',
    focus: 'slow-readers',
    what: 'A stalled reader keeps a deleted segment on the disk',
    edits: [{ file: 'storage/src/idle-log-unloader.ts', from: 'openSegments.ranges.revokeOverdue()', to: '' }],
  },
]
