/** Bugs that each remove one guard against an operator's mistake. Pure data; see bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const CHECK_HISTORY = 'broker/src/lifecycle/check-history.ts'
const DELETION_CLOCK = 'broker/src/cluster/clock/deletion-clock.ts'
const DELETION_TIME = 'broker/src/cluster/clock/deletion-time.ts'
const ON_HOLD = 'broker/src/lifecycle/on-hold.ts'

function bug(name: string, what: string, ...edits: Edit[]): PlantedBug {
  return { name, focus: 'operator-mistakes', what, edits }
}

export const MISTAKE_BUGS: readonly PlantedBug[] = [
  bug('empty-store-is-a-first-use', 'A broker initializes any object store that has no object of its cluster', {
    file: 'broker/src/partition/remote/store-location.ts',
    from: 'mayInitialize(objectStore, location) ||',
    to: 'true ||',
  }),
  bug('uploads-to-any-store', 'A broker uploads diskless records to a store that it knows to be wrong', {
    file: 'broker/src/partition/remote-storage.ts',
    from: 'if (!this.location.isRight) await this.location.assertRight()',
    to: '',
  }),
  bug('empty-prefix-is-a-loss', 'A broker on an empty prefix recommends a recovery without suspecting a typo', {
    file: CHECK_HISTORY,
    from: 'isStoreEmpty: history.terms.length === 0',
    to: 'isStoreEmpty: false',
  }),
  bug('holds-another-cluster', 'A broker on the prefix of another cluster puts that cluster on hold', {
    file: CHECK_HISTORY,
    from: "brokerId !== null && (stored !== '' || own !== null)",
    to: 'false',
  }),
  bug('stamps-by-machine-clock', 'A broker whose clock is behind stamps records and offsets with it', {
    file: DELETION_CLOCK,
    from: 'this.#decide().stampMs : machineMs',
    to: '(this.#decide(), machineMs) : machineMs',
  }),
  bug(
    'files-dated-by-machine-clock',
    'Segments that are written while the clock is behind keep that modification time',
    {
      file: 'storage/src/segment/log-files.ts',
      from: 'this.#clock?.isCorrected === true',
      to: 'false',
    },
  ),
  bug('producers-age-by-wall-clock', 'A leader expires producers by its unchecked clock before it checks a sequence', {
    file: 'broker/src/partition/leader/leader-appends.ts',
    from: 'log.checkSequence(batch, at)',
    to: '(log.producers.removeExpired(nowMs), log.checkSequence(batch, at))',
  }),
  bug(
    'returned-disk-is-stale',
    'A sole replica stays without a leader when its disk returns after a start on a backup',
    {
      file: 'broker/src/cluster/controller/broker-plans.ts',
      from: '...displacementOf(image, command),',
      to: '',
    },
  ),
  bug('leads-without-store', 'A broker without its object store leads tiered partitions', {
    file: 'broker/src/lifecycle/join-cluster.ts',
    from: "state === 'writable' && lacksStore()",
    to: 'false',
  }),
  bug('empty-directory-is-a-first-start', 'A broker creates a new cluster although cluster.id.file names another', {
    file: 'broker/src/lifecycle/cluster-id-file.ts',
    from: 'if (!disk.exists(path)) return',
    to: 'return',
  }),
  bug('segments-age-by-wall-clock', 'Retention of local segments uses the unchecked clock', {
    file: 'broker/src/partition/maintenance/log-retention.ts',
    from: 'hasRemote ? { nowMs }',
    to: 'true ? { nowMs }',
  }),
  bug('objects-age-by-wall-clock', 'Retention of tiered segments uses the unchecked clock', {
    file: 'broker/src/partition/remote/remote-retention.ts',
    from: 'deletionTime(parts.clock)',
    to: '{ nowMs: parts.clock.wallMs() }',
  }),
  bug('offsets-age-by-wall-clock', 'The expiry of group offsets uses the unchecked clock', {
    file: 'broker/src/coordinator/group/group-coordinator.ts',
    from: 'parts.clock.evidence?.()',
    to: 'undefined',
  }),
  bug(
    'clone-names-the-original',
    'A broker on hold advertises its own address from its copy of the metadata',
    {
      file: ON_HOLD,
      from: 'listeners: [], fenced: true',
      to: 'listeners: broker.id === held.brokerId ? broker.listeners : [], fenced: true',
    },
    {
      file: ON_HOLD,
      from: 'function leaderlessStore({ own }: Held): MetadataStore {',
      to: 'function leaderlessStore(held: Held): MetadataStore { const { own } = held',
    },
    { file: ON_HOLD, from: 'listeners: advertisedListeners(parts), ', to: '' },
  ),
  bug(
    'clone-names-its-peers',
    'A broker on hold keeps the addresses of the other brokers in its copy of the metadata',
    { file: ON_HOLD, from: '{ ...broker, listeners: [], fenced: true }', to: 'broker' },
    { file: ON_HOLD, from: 'id === brokerId || listeners.length === 0', to: 'true' },
  ),
  bug('store-in-first-directory', 'A standalone broker looks for its metadata only in the first of log.dirs', {
    file: 'broker/src/lifecycle/metadata-directory.ts',
    from: 'return candidates[0] ?? paths[0]!',
    to: 'return paths[0]!',
  }),
]

export const TIME_OFF_BUGS: readonly PlantedBug[] = [
  bug('running-time-is-no-age', 'While the clock is in doubt, new segments do not age', {
    file: 'base/src/time/clock.ts',
    from: 'isOfLaterClock ? nowMs : deletionMs',
    to: 'deletionMs',
  }),
  bug('trust-ends-no-wait', 'A downtime does not count after "ottla broker trust-clock"', {
    file: DELETION_CLOCK,
    from: 'if (isTrusted) this.#witnessAll()',
    to: '',
  }),
].map((one) => ({ ...one, focus: 'time-off' }))

export const WRONG_CLOCK_BUGS: readonly PlantedBug[] = [
  bug('jump-is-witnessed', 'A jump of the clock counts as age once it has lasted for an hour', {
    file: 'broker/src/cluster/clock/witnessed-time.ts',
    from: 'Math.abs(nowMs - endMs) <= CLOCK_STEP_MS_MAX',
    to: 'true',
  }),
  bug('new-broker-vouches-for-the-past', 'A broker with a new disk takes all earlier time for witnessed', {
    file: 'broker/src/lifecycle/startup.ts',
    from: 'parts.image().topicsByName.size === 0',
    to: 'true',
  }),
  bug('fetches-before-asking', 'A new broker dates its copies before it has compared its clock with another', {
    file: DELETION_CLOCK,
    from: 'peer !== undefined && this.#peerOffsetsMs.size === 0',
    to: 'false',
  }),
].map((one) => ({ ...one, focus: 'wrong-clock' }))

/** A jump forward adds to no age even with these bugs. They lose the records that are dated by a clock that is behind. */
export const CLOCK_BEHIND_BUGS: readonly PlantedBug[] = [
  bug('jump-is-trusted', 'A broker vouches for a jump of its clock at once', {
    file: DELETION_TIME,
    from: 'monotonicMs - jump.sinceMs >= JUMP_WAIT_MS',
    to: 'true',
  }),
  bug('start-trusts-clock', 'A starting broker does not compare its clock with the stored time', {
    file: DELETION_CLOCK,
    from: 'stored === undefined ? this.#machineTime()',
    to: 'true ? this.#machineTime()',
  }),
  bug('clock-ignores-peers', 'A broker follows a clock that the other brokers contradict', {
    file: DELETION_TIME,
    from: 'peerOffsetsMs.toSorted(',
    to: '[].toSorted(',
  }),
  bug('step-back-is-trusted', 'A broker vouches for a step back of its clock at once', {
    file: DELETION_TIME,
    from: 'Math.abs(offsetMs - before.offsetMs)',
    to: 'offsetMs - before.offsetMs',
  }),
  bug('step-back-is-forgotten', 'The periods of another broker count for records that were dated after a step back', {
    file: 'broker/src/cluster/clock/witnessed-time.ts',
    from: 'endMs - nowMs > CLOCK_ERROR_MS_MAX',
    to: 'false',
  }),
  {
    ...bug('step-back-is-not-stored', 'A broker follows its clock back before that is durable', {
      file: DELETION_CLOCK,
      from: 'soon.stampMs < stampMs',
      to: 'false',
    }),
    focus: 'packages/broker/src/cluster/clock/deletion-clock.test.ts',
  },
].map((one) =>
  one.focus.endsWith('.test.ts') ? one : { ...one, focus: 'packages/simulator/src/clock-behind.test.ts' },
)

export const MISSING_SEGMENT_BUGS: readonly PlantedBug[] = [
  bug('missing-start-is-retention', 'After a crash, a replica takes its missing oldest segments for expired', {
    file: 'storage/src/recovery/missing-segments.ts',
    from: 'return from < to ? [{ from, to }] : []',
    to: 'return []',
  }),
  bug('retention-is-not-marked', 'Retention deletes a segment without moving the start marker', {
    file: 'storage/src/log-segments.ts',
    from: 'to: this.#offsetAfter(0)',
    to: 'to: this.firstOffset',
  }),
].map((one) => ({ ...one, focus: 'missing-segments' }))

export const MISSING_FILE_BUGS: readonly PlantedBug[] = [
  bug('gap-is-compaction', 'A segment that is lost with all its files is taken for a gap that compaction has left', {
    file: 'storage/src/recovery/missing-segments.ts',
    from: 'hasTrace || (isWhole && !isKafkas)',
    to: 'hasTrace',
  }),
  bug('loss-moves-the-start', 'A log without its oldest segments starts after them, and its followers adopt that', {
    file: 'storage/src/recovery/recovery.ts',
    from: 'this.#missing[0]?.from ?? Infinity',
    to: 'Infinity',
  }),
  bug('summary-hides-a-loss', 'A broker does not notice that a sealed segment is removed while it runs', {
    file: 'storage/src/log.ts',
    from: '.lostPathOf(segment) : segment.logPath',
    to: '.lostPathOf(segment) : null',
  }),
  bug('lost-index-is-empty', 'A lost transaction index is taken for that of a segment without aborts', {
    file: 'storage/src/recovery/lost-indexes.ts',
    from: 'aborting.has(baseOffset)',
    to: 'aborting.has(baseOffset) || indexed.has(baseOffset)',
  }),
  bug('missing-marker-commits', 'A transaction whose marker is in a missing segment counts as committed', {
    file: 'storage/src/recovery/recovery.ts',
    from: 'gap === undefined ? [] : await replay.undecidedAt(gap, segment)',
    to: '[]',
  }),
  bug('compaction-spans-a-gap', 'Compaction merges the segments around a gap, so that the missing ones cannot return', {
    file: 'storage/src/compaction/compact.ts',
    from: 'segments[index - 1]?.missingFrom === undefined &&',
    to: '',
  }),
].map((one) => ({ ...one, focus: 'missing-files' }))
