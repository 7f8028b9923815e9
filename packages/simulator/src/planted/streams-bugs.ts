/** Planted bugs in the stream processing runtime. See bugs.ts. Pure data. */
import type { PlantedBug } from './plant.ts'

const RUNTIME = 'streams/src/runtime'
const focus = 'streams'

export const STREAMS_BUGS: readonly PlantedBug[] = [
  {
    name: 'streams-zombie-commits',
    focus,
    what: 'A transactional offset commit omits the member id, so an instance that has lost its tasks can still commit',
    edits: [{ file: `${RUNTIME}/committer.ts`, from: 'memberId, generation, offsets', to: 'offsets' }],
  },
  {
    name: 'streams-task-outlives-generation',
    focus,
    what: 'An instance keeps its tasks after a generation in which another instance has run them',
    edits: [{ file: `${RUNTIME}/instance.ts`, from: 'if (!isContinuous) this.#tasks.closeActive()', to: '' }],
  },
  {
    name: 'streams-state-before-commit',
    focus,
    what: 'Changes are applied to the local state store before their transaction is committed',
    edits: [
      {
        file: `${RUNTIME}/committer.ts`,
        from: 'const offsets = commits',
        to: 'for (const { store, records } of changes) store.committed(records, 0)\n    const offsets = commits',
      },
    ],
  },
  {
    name: 'streams-barrier-overtakes-calls',
    focus,
    what: 'A checkpoint commits the offsets of records whose asynchronous calls are still in flight',
    edits: [
      {
        file: 'streams/src/operators/stateless.ts',
        from: '(pass) => calls.afterEarlier(pass)',
        to: '(pass) => pass()',
      },
    ],
  },
  {
    name: 'streams-zombie-serves-queries',
    focus,
    what: 'An instance whose session has expired serves queries from its stale state',
    edits: [{ file: `${RUNTIME}/instance.ts`, from: 'this.#membership.isAssignmentCurrent', to: 'true' }],
  },
]
