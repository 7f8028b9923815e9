/** Planted bugs in tiered storage. See bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const REMOTE_LOG = 'broker/src/partition/remote/remote-log.ts'
const RECONCILER = 'broker/src/partition/remote/manifest-reconciler.ts'
const REPAIR = 'broker/src/partition/remote/manifest-repair.ts'
const STORE_LEASE = 'broker/src/partition/remote/store-lease.ts'
const UPLOADER = 'broker/src/partition/remote/segment-uploader.ts'
const RECOVERY_CHECK = 'if (offset >= neededEndOffset ||'

const NO_RECOVERY: Edit = { file: REPAIR, from: RECOVERY_CHECK, to: 'if (true ||' }
const COPY_AFTER_GAP: Edit = { file: UPLOADER, from: 'if (copied.startOffset <= endOffset) return', to: 'return' }
const DELETION_NOT_RECORDED: Edit = { file: UPLOADER, from: 'await this.#recordSkipped(naming.leaderEpoch)', to: '' }

export const TIERED_BUGS: readonly PlantedBug[] = [
  {
    name: 'restore-truncates-bucket',
    focus: 'tiered',
    what: 'A leader restored from a backup truncates the manifest to its log',
    edits: [
      { file: 'broker/src/partition/remote/log-comparison.ts', from: 'if (elected === null) return', to: 'return' },
    ],
  },
  {
    name: 'copy-takes-over-bucket',
    focus: 'tiered',
    what: 'A clone of the cluster acquires the lease although the original renews it',
    edits: [{ file: STORE_LEASE, from: 'return lease === null || (unchangedMs', to: 'return true || (unchangedMs' }],
  },
  {
    name: 'older-manifest-loses-segments',
    focus: 'packages/broker/src/partition/remote/remote-log.test.ts',
    what: 'After a rollback of the manifest, the newer segments stay unlisted',
    edits: [{ file: REPAIR, from: RECOVERY_CHECK, to: `${RECOVERY_CHECK} segments.length > 0 ||` }],
  },
  {
    name: 'lost-manifest-hides-segments',
    focus: 'tiered',
    what: 'A lost manifest is not rebuilt',
    edits: [{ file: REPAIR, from: RECOVERY_CHECK, to: `${RECOVERY_CHECK} segments.length === 0 ||` }],
  },
  {
    name: 'restore-ignores-unlisted-segments',
    focus: 'packages/simulator/src/tiered/takeover-model.test.ts',
    what: 'A leader compares its log with a stale manifest, and reuses the offsets of the unlisted segments',
    edits: [
      { file: 'storage/src/remote/uploaded-history.ts', from: 'if (candidates.length === 0) return', to: 'return' },
    ],
  },
  {
    name: 'compacted-epoch-truncates-bucket',
    focus: 'tiered',
    what: 'A new leader truncates the manifest at the first epoch that compaction has hidden from it',
    edits: [
      {
        file: 'storage/src/remote/remote-segments.ts',
        from: '  for (let at = segments.length - 1;',
        to: `  const isHidden = ({ epoch }) => epoch > own[0]?.epoch && !own.some((one) => one.epoch === epoch)
  const hidden = segments.flatMap((one) => one.epochs).find(isHidden)
  if (hidden !== undefined && hidden.startOffset < logEndOffset) return hidden.startOffset
  for (let at = segments.length - 1;`,
      },
      { file: RECONCILER, from: 'segments = this.#repair.withCompacted(segments, uploaded)', to: '{}' },
      NO_RECOVERY,
    ],
  },
  {
    name: 'upload-outlives-tiering',
    focus: 'tiered',
    what: 'After tiering is toggled, the old writer keeps running alongside its successor in the same leader epoch',
    edits: [
      { file: REMOTE_LOG, from: 'this.#isClosed = true', to: '' },
      {
        file: RECONCILER,
        from: 'if (latest >= leaderEpoch) {',
        to: 'if (latest > leaderEpoch) {',
      },
      {
        file: 'broker/src/partition/remote-storage.ts',
        from: '    this.#works.set(',
        to: '    this.#busy.delete(partition)\n    this.#works.set(',
      },
      COPY_AFTER_GAP,
      DELETION_NOT_RECORDED,
    ],
  },
  {
    name: 'uploads-without-end',
    focus: 'tiered',
    what: 'While the manifest cannot be written, each retry uploads the segment under a new key',
    edits: [
      {
        file: UPLOADER,
        from: 'this.#isPending(this.#upload)) return this.#upload',
        to: 'false) return this.#upload',
      },
    ],
  },
  {
    name: 'truncated-follower-stays-verified',
    focus: 'packages/broker/src/partition/remote/replica-sequences.test.ts',
    what: 'A follower truncates uploaded records for a restored leader, and reuses their offsets when it is elected',
    edits: [
      {
        file: 'broker/src/partition/partition.ts',
        from: 'this.remote?.comparison.markUnverified()\n        this.#truncated()',
        to: 'this.#truncated()',
      },
    ],
  },
  {
    name: 'empty-replica-keeps-start',
    focus: 'packages/simulator/src/tiered-start.test.ts',
    what: 'An empty replica keeps its start offset after an unclean election, and deletes the new records below it when it is elected',
    edits: [
      {
        file: 'broker/src/partition/leader/leader-role.ts',
        from: 'this.#hasUnverifiedStart(replica, position)',
        to: 'false',
      },
    ],
  },
  {
    name: 'diverged-replica-keeps-start',
    focus: 'packages/simulator/src/tiered-start.test.ts',
    what: 'A tiered follower resets its log after an unclean election, but keeps a start offset above that of its leader',
    edits: [
      { file: 'broker/src/partition/follower/follower-role.ts', from: 'if (startsAfterLeader)', to: 'if (false)' },
    ],
  },
  {
    name: 'corrupt-manifest-reuses-offsets',
    focus: 'packages/simulator/src/tiered-lost-object.test.ts',
    what: 'A restored leader treats a corrupt manifest as an outage, and reuses the offsets of uploaded records',
    edits: [
      {
        file: 'broker/src/partition/remote/remote-log.ts',
        from: 'this.#findForTakeover(leaderEpoch)',
        to: 'this.#find()',
      },
    ],
  },
  {
    name: 'deleted-segment-returns',
    focus: 'tiered',
    what: 'After DeleteRecords, an upload is listed after a gap, and the deleted segments before it stay listed',
    edits: [COPY_AFTER_GAP, DELETION_NOT_RECORDED],
  },
]
