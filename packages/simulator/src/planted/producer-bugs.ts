/** Planted bugs in the order of an idempotent producer's batches. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const HANDLER = 'broker/src/handlers/00-produce.ts'

export const PRODUCER_BUGS: readonly PlantedBug[] = [
  {
    name: 'first-batch-overtaken',
    focus: 'new-topics',
    what: "A log accepts any sequence number from an unknown producer, also after the producer's first batch was rejected (KAFKA-15591)",
    edits: [
      {
        file: 'broker/src/partition/leader/leader-appends.ts',
        from: 'if (overtaking !== null) return overtaking',
        to: '',
      },
    ],
  },
  {
    name: 'rejection-after-wait-forgotten',
    focus: 'new-topics',
    what: 'A batch that has waited for its log in vain leaves no trace, so its successor overtakes it once another producer has written',
    edits: [{ file: HANDLER, from: 'rejectedBatches.add(sent, ', to: 'rejectedBatches.add(null, ' }],
  },
]
