import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Impairment } from '../../cluster/membership/offline-replicas.ts'
import { LEADER } from '../../testing/partition-fixture.ts'
import type { Damage } from '../partition-reads.ts'
import { type DirectoryState, HUNG_MS_MAX } from './directory-state.ts'
import { diskStateOf, impairmentOf } from './disk-watch.ts'

/** The replica is on broker 1. */
interface Case {
  readonly state?: DirectoryState
  readonly isDemoted?: boolean
  readonly stage?: Damage['stage']
  readonly isr?: number[]
  readonly minimum?: number
  readonly writeCaching?: boolean
}

const CASES: [what: string, given: Case, expected: Impairment | null][] = [
  ['on a healthy disk', {}, null],
  ['on a full disk', { state: 'full' }, null],
  ['on a slow disk that is only reported', { state: 'slow' }, null],
  ['on a demoted disk', { state: 'slow', isDemoted: true }, 'slow'],
  ['on a failed disk', { state: 'failed', isr: [1, 2] }, 'failing'],
  ['on a hung disk', { state: 'hung' }, 'failing'],
  ['on a hung disk, outside the ISR', { state: 'hung', isr: [2, 3] }, 'failing'],
  ['on a hung disk, in an ISR that needs it', { state: 'hung', minimum: 3 }, null],
  ['on a hung disk, with one other copy', { state: 'hung', isr: [1, 2], minimum: 1 }, 'failing'],
  ['on a hung disk, with write.caching', { state: 'hung', writeCaching: true }, 'failing'],
  ['on a demoted disk, with write.caching', { state: 'slow', isDemoted: true, writeCaching: true }, null],
  ['on a failed disk, with write.caching', { state: 'failed', writeCaching: true }, 'failing'],
  ['with damage that was just found', { stage: 'found' }, null],
  ['with damage that all replicas share', { stage: 'shared' }, null],
  ['with damage of its own', { stage: 'local' }, 'damaged'],
  ['with damage of its own, on a demoted disk', { stage: 'local', state: 'slow', isDemoted: true }, 'damaged'],
  ['whose leader has read all that it discards', { stage: 'replaceable' }, 'failing'],
]

for (const [what, { state = 'healthy', isDemoted = false, stage, isr = [1, 2, 3], ...topic }, expected] of CASES) {
  test(`a replica ${what} is ${expected ?? 'not impaired'}`, () => {
    const replica = {
      isInIsr: isr.includes(1),
      image: { ...LEADER, replicas: [1, 2, 3], isr },
      rules: { minInSyncReplicas: topic.minimum ?? 2 },
      log: { settings: { writeCaching: topic.writeCaching ?? false } },
      reads: { damage: stage === undefined ? null : { stage } },
    }
    assert.equal(impairmentOf(replica, { state, isDemoted }), expected)
  })
}

test('a broker releases its session only after a long hang of all its directories, or of the copy of the metadata', () => {
  const cases: [DirectoryState[], metadataStalledMs: number, expected: string][] = [
    [['healthy', 'slow', 'failed'], HUNG_MS_MAX - 1, 'writable'],
    [['healthy', 'full'], 0, 'impaired'],
    [['hung', 'healthy'], 0, 'impaired'],
    [['hung', 'hung'], 0, 'hung'],
    [['healthy', 'full'], HUNG_MS_MAX, 'hung'],
  ]
  for (const [states, metadataStalledMs, expected] of cases)
    assert.equal(diskStateOf(states, metadataStalledMs), expected)
})
