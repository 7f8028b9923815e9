/** Bugs that each remove one mechanism of the metadata's history. Pure data; see bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const COPY = 'broker/src/cluster/history/metadata-copy.ts'
const PLAN = 'broker/src/cluster/history/recovery-plan.ts'
const RECOVERY = 'broker/src/cluster/history/recovery.ts'

function bug(name: string, what: string, ...edits: Edit[]): PlantedBug {
  return { name, focus: 'restored-metadata', what, edits }
}

export const HISTORY_BUGS: readonly PlantedBug[] = [
  bug('start-ignores-position', 'A starting broker accepts metadata that is older than its disk', {
    file: 'broker/src/lifecycle/check-history.ts',
    from: '!isAheadOf(positionOf(own.history), history)',
    to: 'history.terms.length > 0',
  }),
  bug('reload-ignores-position', 'A running broker accepts a snapshot that was restored with a bumped revision', {
    file: COPY,
    from: '!containsPosition(next, positionOf(known))',
    to: 'false',
  }),
  bug('counter-stands-still', 'Only the first commit of a controller advances the history', {
    file: 'metadata/src/image/history.ts',
    from: 'const counter = history.counter + 1',
    to: 'const counter = history.counter + Number(history.terms.at(-1)?.id !== term.id)',
  }),
  bug('hold-stops-one-broker', 'A running broker whose own position is in the restored history ignores the hold', {
    file: COPY,
    from: 'next.hold !== null',
    to: 'false',
  }),
  bug('acts-before-storing', 'A broker publishes a change without an fsync of its copy', {
    file: 'broker/src/cluster/history/copy-files.ts',
    from: 'await this.#file.sync()',
    to: 'if (this.#capacityBytes === 0) await this.#file.sync()',
  }),
  bug('recovers-any-copy', 'A recovery loads the copy of the first broker instead of the newest', {
    file: PLAN,
    from: 'byAge(b.copy, a.copy)',
    to: 'a.id - b.id',
  }),
  bug('recovers-without-waiting', 'A recovery does not wait for all brokers', {
    file: PLAN,
    from: '!reports.has(id) && !without.includes(id)',
    to: 'false',
  }),
  bug('timeline-keeps-epochs', 'A recovery only increments the leader epochs of its copy', {
    file: PLAN,
    from: 'Math.max(timeline, Math.floor(partition.leaderEpoch / TIMELINE_EPOCHS) + 1) * TIMELINE_EPOCHS',
    to: 'partition.leaderEpoch + 1',
  }),
  bug(
    'timeline-restarts-revisions',
    'A recovery continues with the revisions of the restored store',
    {
      file: PLAN,
      from: 'Math.max(...all.map(({ snapshot }) => snapshot.revision)) + REVISION_GAP',
      to: '0',
    },
    { file: PLAN, from: 'revisionOffset > source.snapshot.revision', to: 'true' },
  ),
  bug('history-loaded-first', 'An interrupted recovery leaves the new history above half-loaded documents', {
    file: RECOVERY,
    from: 'puts: [{ key: HOLD_KEY, value: encodeHold(hold) }]',
    to: 'puts: [{ key: HOLD_KEY, value: encodeHold({ ...hold, isOverwritten: false }) }, ...identity]',
  }),
]
