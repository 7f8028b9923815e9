/** Planted bugs in diskless topics. See bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const SWEEP = 'broker/src/partition/diskless/object-sweep.ts'
const OFFSETS = 'broker/src/coordinator/runtime/leader-offsets.ts'
const SWEEP_MODEL = 'packages/broker/src/integration/diskless-sweep-model.test.ts'

const NO_QUARANTINE: Edit = {
  file: SWEEP,
  from: 'deletionMsOf(modifiedMs, time) - modifiedMs >= quarantineMs',
  to: 'true',
}

export const DISKLESS_BUGS: readonly PlantedBug[] = [
  {
    name: 'sweep-deletes-first-objects',
    focus: 'sweeps',
    what: 'A sweep that began before its broker had a writer lists the objects after querying the leaders, and deletes them all',
    edits: [
      {
        file: SWEEP,
        from: "probes?.reach('diskless.sweep-begun')",
        to: `const { store, image, brokerId, writer } = this.#options
    const listed = writer() === null ? await store.list('diskless/' + image().clusterId + '/' + brokerId + '/') : []
    if (listed.length > 0) await store.delete(listed.map(({ key }) => key))`,
      },
    ],
  },
  {
    name: 'old-process-sweeps-successor',
    focus: 'sweeps',
    what: 'A replaced process sweeps without a session or ownership, and mistakes its successor for an earlier writer',
    edits: [
      NO_QUARANTINE,
      {
        file: 'broker/src/partition/remote/bucket-ownership.ts',
        from: "return this.#standing === 'owner'",
        to: 'return this.#standing !== null',
      },
      {
        file: SWEEP,
        from: 'const { session, probes } = this.#options',
        to: 'const { probes } = this.#options, session = { isLive: () => true, confirm: async () => true }',
      },
    ],
  },
  {
    name: 'sweep-asks-only-leader',
    focus: SWEEP_MODEL,
    what: 'A sweep deletes an object that the leader does not reference, although an in-sync follower does and is elected next',
    edits: [{ file: OFFSETS, from: "which === 'log end' ? electableReplicas(state) : ", to: '' }],
  },
  {
    name: 'sweep-ignores-elr',
    focus: SWEEP_MODEL,
    what: 'A sweep deletes an object that only an eligible leader replica outside the ISR references',
    edits: [{ file: OFFSETS, from: '[...isr, ...elr, ...lastKnownElr]', to: 'isr' }],
  },
  {
    name: 'unknown-objects-deleted-at-once',
    focus: 'packages/broker/src/partition/diskless/object-sweep.test.ts',
    what: 'Shared objects that are unknown to a restored backup or a clone of the cluster are deleted without a quarantine',
    edits: [NO_QUARANTINE],
  },
  {
    name: 'full-store-blocks-sweep',
    focus: 'packages/broker/src/partition/diskless/object-sweep.test.ts',
    what: 'A sweep deletes nothing until it has written its ledger, so a store that is full of shared objects stays full',
    edits: [{ file: SWEEP, from: 'if (own === null) throw error', to: 'if (true) throw error' }],
  },
  {
    name: 'full-store-repeats-round',
    focus: 'packages/broker/src/partition/diskless/object-sweep.test.ts',
    what: 'A sweep round that frees too little space for the ledger is retried forever, so newer objects are never deleted',
    edits: [{ file: SWEEP, from: 'this.#round = null\n      if (own === null)', to: 'if (own === null)' }],
  },
  {
    name: 'sweep-round-outlives-reload',
    focus: 'packages/broker/src/integration/diskless-deletion.test.ts',
    what: 'A sweep round that began before a metadata reload deletes the unmerged records of topics that the restored metadata lacks',
    edits: [{ file: SWEEP, from: 'own.id !== this.#options.writer()!.id', to: 'false' }],
  },
  {
    name: 'overdue-sweep-deletes-unmerged',
    focus: 'packages/broker/src/partition/diskless/object-sweep.test.ts',
    what: 'An overdue sweep round deletes the objects of the partitions that it was still waiting for',
    edits: [{ file: SWEEP, from: 'round.waiting.has(key) ? 0 : ', to: '' }],
  },
  {
    name: 'merge-never-ends',
    focus: 'packages/storage/src/diskless/merge-prefetch.test.ts',
    what: 'A merge reads its objects sequentially within the timeout of its upload, so every retry times out',
    edits: [
      { file: 'storage/src/diskless/merge-prefetch.ts', from: 'if (isCached(run)) continue', to: 'continue' },
      { file: 'storage/src/diskless/parallel-reads.ts', from: 'IN_FLIGHT_MAX = 16', to: 'IN_FLIGHT_MAX = 1' },
    ],
  },
]
