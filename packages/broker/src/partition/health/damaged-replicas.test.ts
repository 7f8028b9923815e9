import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { NO_LEADER } from '@ottla/metadata'
import { LEADER } from '../../testing/partition-fixture.ts'
import type { Damage } from '../partition-reads.ts'
import type { Partitions } from '../partitions.ts'
import { DamagedReplicas } from './damaged-replicas.ts'

/** Broker 1 cannot read offset 5, in a segment that begins at 3. The high watermark is 8, and the log has 100 bytes. */
const NORMAL = {
  leader: 2,
  isr: [1, 2, 3],
  elr: [] as number[],
  /** The offset that each broker cannot read. */
  unreadable: { 1: 5 } as Record<number, number>,
  freeBytes: 100,
  isDiskFailed: false,
  isHosted: true,
}
type Conditions = Partial<typeof NORMAL>

function damaged() {
  const now = { ...NORMAL }
  const time = new FakeTime()
  const check = async (id: number, { offset }: { offset: number }) =>
    now.unreadable[id] === offset ? null : offset + 1
  const reads = {
    damage: null as Damage | null,
    check: (offset: number) => check(1, { offset }),
    recovered: (): unknown => Object.assign(reads, { damage: null }),
  }
  const log = { bytes: 100, isUsable: true, takeOffline: (): unknown => Object.assign(log, { isUsable: false }) }
  const partition = {
    topicId: 't',
    index: 0,
    highWatermark: 8,
    reads,
    log,
    get image() {
      return { ...LEADER, replicas: [1, 2, 3], leader: now.leader, isr: now.isr, elr: now.elr }
    },
    get isLeader() {
      return now.leader === 1
    },
  }
  const partitions = {
    all: () => (now.isHosted ? [partition] : []),
    find: () => (now.isHosted ? partition : undefined),
    directoryOf: () => ({ space: () => ({ usableBytes: now.freeBytes + 10 }) }),
    reserves: { of: () => ({ bytes: 10 }) },
    health: { probe: async () => now.isDiskFailed },
  } as unknown as Partitions
  const replicas = new DamagedReplicas({ brokerId: 1, partitions, peers: { check } })
  /** Damages the log, and examines it once after each change of the conditions. Returns the stages. */
  return async (changes: readonly Conditions[]): Promise<string> => {
    const stages: string[] = []
    Object.assign(now, NORMAL)
    log.isUsable = true
    reads.damage = { offset: 5, segmentOffset: 3, error: new Error('Corrupt'), stage: 'found' }
    for (const change of changes) {
      Object.assign(now, change)
      for (let second = 0; second < 5; second++) {
        replicas.check()
        await time.settle()
      }
      assert.equal(log.isUsable, reads.damage?.stage !== 'discarded')
      stages.push(reads.damage?.lacksSuccessor ? 'serving' : (reads.damage?.stage ?? 'forgotten'))
    }
    return stages.join(' ')
  }
}

const LEFT = { isr: [2, 3] }
const CASES: [what: string, changes: Conditions[], stages: string][] = [
  ['is discarded once it has left the ISR', [{}, {}, {}, LEFT], 'local replaceable replaceable discarded'],
  ['is kept while it is in the ELR', [{}, {}, { isr: [2], elr: [1] }], 'local replaceable replaceable'],
  ['is kept if it becomes readable', [{}, {}, { ...LEFT, unreadable: {} }], 'local replaceable forgotten'],
  ['is forgotten with its partition', [{}, {}, { ...LEFT, isHosted: false }], 'local replaceable forgotten'],
  ['is kept if all share the damage', [{ unreadable: { 1: 5, 2: 5, 3: 5 } }, {}], 'shared shared'],
  ['gives way only to an in-sync replica', [{ leader: 1, isr: [1] }, { isr: [1, 3] }], 'shared local'],
  ['serves what it can until it has a successor', [{ leader: 1 }, {}, { leader: 2 }], 'local serving replaceable'],
  ['is kept if the leader lacks an earlier batch of the segment', [{ unreadable: { 1: 5, 2: 3 } }, {}], 'local local'],
  ['is kept if the leader lacks the last batch', [{ unreadable: { 1: 5, 2: 7 } }, {}], 'local local'],
  ['needs no earlier segment of the leader', [{ unreadable: { 1: 5, 2: 2 } }, {}], 'local replaceable'],
  ['waits for an intact leader', [{ unreadable: { 1: 5, 2: 7 } }, {}, { leader: 3 }], 'local local replaceable'],
  [
    'is kept if the leader is damaged later',
    [{}, {}, { ...LEFT, unreadable: { 1: 5, 2: 6 } }],
    'local replaceable local',
  ],
  ['is kept until two others are in sync', [{ isr: [1, 2] }, {}, { isr: [1, 2, 3] }], 'local local replaceable'],
  ['is kept if another replica leaves the ISR too', [{}, {}, { isr: [2] }], 'local replaceable local'],
  ['is kept without a leader', [{}, {}, { ...LEFT, leader: NO_LEADER }], 'local replaceable local'],
  ['is kept without space for a copy', [{ freeBytes: 99 }, {}], 'local local'],
  ['is kept on a failed disk', [{ isDiskFailed: true }, {}], 'local local'],
]

for (const [what, changes, stages] of CASES)
  test(`a damaged log ${what}`, async () => assert.equal(await damaged()(changes), stages))

test('a log is fetched again at most three times', async () => {
  const run = damaged()
  for (let count = 0; count < 3; count++) assert.equal(await run([LEFT, {}, {}]), 'local replaceable discarded')
  assert.equal(await run([LEFT, {}, {}]), 'local local local')
})
