import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  applyRevision,
  CONTROLLER_KEY,
  type CommitOutcome,
  type CommitRequest,
  encodeController,
  encodeSession,
  encodeUnresponsiveReport,
  type Lease,
  type MetadataImage,
  type PartitionImage,
  sessionKey,
  unresponsiveReportKey,
} from '@ottla/metadata'
import { clusterImage } from '../../testing/plan-image.ts'
import { planUnresponsiveLeader, UnresponsiveLeaders } from './unresponsive-leaders.ts'

/** The fake clock, which these tests use only to flush pending promise callbacks. */
const time = new FakeTime()

/** A cluster of live brokers that can report each other as unresponsive. */
class Fixture {
  image: MetadataImage

  constructor(partitions: readonly Partial<PartitionImage>[] = [{}], brokers: readonly number[] = [1, 2, 3]) {
    this.image = clusterImage(partitions, { brokers })
    for (const id of brokers) this.sign(id)
  }

  put(key: string, value: string | null): void {
    const revision = this.image.revision + 1
    this.image = applyRevision(this.image, revision, [{ key, value, revision }])
  }

  sign(id: number, stopping = false, unreachable: readonly number[] = []): void {
    this.put(sessionKey(id), encodeSession({ incarnation: `of-${id}`, stopping, unreachable }))
  }

  addReport(by: number, unresponsiveId: number): void {
    this.put(
      unresponsiveReportKey(unresponsiveId, by),
      encodeUnresponsiveReport(this.image.sessions.get(unresponsiveId)!.revision),
    )
  }

  get deleted(): readonly string[] | null {
    return planUnresponsiveLeader(this.image, 1)?.deletes ?? null
  }
}

test('revokes the session of a leader that all followers report as unresponsive, and deletes their reports', () => {
  const fixture = new Fixture()
  fixture.addReport(2, 1)
  assert.equal(fixture.deleted, null, 'one report is not enough, because the follower itself may be isolated')
  fixture.addReport(3, 1)
  assert.deepEqual(fixture.deleted, [sessionKey(1), unresponsiveReportKey(1, 2), unresponsiveReportKey(1, 3)])
})

test('a revocation commits only if the session, the controller epoch and the reports are unchanged', () => {
  const fixture = new Fixture()
  fixture.put(CONTROLLER_KEY, encodeController(1))
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  const { ifRevision, deletes } = planUnresponsiveLeader(fixture.image, 1)!
  const { sessions, silentReports, controllerEpoch } = fixture.image
  assert.deepEqual(ifRevision, [
    { key: sessionKey(1), revision: sessions.get(1)!.revision },
    { key: CONTROLLER_KEY, revision: controllerEpoch },
    { key: unresponsiveReportKey(1, 2), revision: silentReports.get(unresponsiveReportKey(1, 2))!.revision },
    { key: unresponsiveReportKey(1, 3), revision: silentReports.get(unresponsiveReportKey(1, 3))!.revision },
  ])
  assert.ok(deletes.includes(CONTROLLER_KEY), 'the controller term ends together with the session')
})

test('revoking a session requires reports from a majority of the followers, and ignores other brokers’ reports', () => {
  const fixture = new Fixture([{}, { replicas: [1, 4, 5, 6], isr: [1, 4, 5] }], [1, 2, 3, 4, 5, 6])
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  fixture.addReport(6, 1)
  assert.equal(fixture.deleted, null)
  fixture.addReport(4, 1)
  assert.deepEqual(fixture.deleted, [
    sessionKey(1),
    unresponsiveReportKey(1, 2),
    unresponsiveReportKey(1, 3),
    unresponsiveReportKey(1, 4),
  ])
})

test('if two brokers cannot reach each other, neither revokes the other’s session', () => {
  const fixture = new Fixture([{ replicas: [1, 2], isr: [1, 2] }], [1, 2])
  fixture.addReport(2, 1)
  assert.equal(fixture.deleted, null)
})

test('ignores a report of an unresponsive leader that refers to the leader’s previous session', () => {
  const fixture = new Fixture()
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  fixture.sign(1)
  assert.equal(fixture.deleted, null)
  fixture.addReport(2, 1)
  assert.equal(fixture.deleted, null)
})

test('stopping and fenced followers are excluded from the majority, and their reports are ignored', () => {
  const fixture = new Fixture([{ replicas: [1, 2, 3, 4], isr: [1, 2, 3, 4] }], [1, 2, 3, 4])
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  fixture.sign(3, true)
  assert.equal(fixture.deleted, null)
})

test('a leader that is the only ISR member keeps its session', () => {
  const fixture = new Fixture([{ isr: [1] }, { isr: [1, 2] }])
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  assert.equal(fixture.deleted, null)
})

test('a broker that leads no partition keeps its session, regardless of reports', () => {
  const fixture = new Fixture([{ leader: 2 }])
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  assert.equal(fixture.deleted, null)
})

const lease = (isLive: boolean): Lease => ({ isLive: () => isLive }) as unknown as Lease

function reports(
  fixture: Fixture,
  options: { isLive?: boolean; outcome?: CommitOutcome | Error; hasLease?: boolean } = {},
) {
  const committed: CommitRequest[] = []
  const own = lease(options.isLive ?? true)
  const store = {
    commit: async (request: CommitRequest): Promise<CommitOutcome> => {
      committed.push(request)
      if (options.outcome instanceof Error) throw options.outcome
      return options.outcome ?? { type: 'committed', revision: fixture.image.revision + 1 }
    },
  }
  const logger = new MemoryLogger()
  const unresponsiveLeaders = new UnresponsiveLeaders({
    brokerId: 2,
    store,
    watcher: fixture,
    logger,
    lease: () => (options.hasLease === false ? null : own),
  })
  return { unresponsiveLeaders, committed, own }
}

test('a follower reports an unresponsive leader once per session, and withdraws the report when the leader responds', async () => {
  const fixture = new Fixture()
  const { unresponsiveLeaders, committed, own } = reports(fixture)
  unresponsiveLeaders.withdraw(1)
  assert.equal(committed.length, 0)
  unresponsiveLeaders.report(1)
  const key = unresponsiveReportKey(1, 2)
  assert.deepEqual(
    committed.map(({ puts, lease: tiedTo }) => [puts[0]!.key, tiedTo]),
    [[key, own]],
  )
  await time.settle()
  fixture.addReport(2, 1)
  unresponsiveLeaders.report(1)
  assert.equal(committed.length, 1)
  unresponsiveLeaders.withdraw(1)
  assert.deepEqual(committed.at(-1)!.deletes, [key])
})

test('a stale report that is committed after the leader has recovered is deleted and ignored', async () => {
  for (const isImageFirst of [true, false]) {
    const fixture = new Fixture()
    const { unresponsiveLeaders, committed } = reports(fixture)
    unresponsiveLeaders.report(1)
    unresponsiveLeaders.withdraw(1)
    if (!isImageFirst) await time.settle()
    fixture.addReport(2, 1)
    fixture.addReport(3, 1)
    unresponsiveLeaders.publish(fixture.image)
    await time.settle()
    assert.deepEqual(
      committed.map(({ deletes }) => deletes),
      [[], [unresponsiveReportKey(1, 2)]],
    )
  }
})

test('each report and each revocation is sent only once, even if the metadata store is slow', () => {
  const fixture = new Fixture()
  const { unresponsiveLeaders, committed } = reports(fixture)
  for (let attempt = 0; attempt < 5; attempt++) unresponsiveLeaders.report(1)
  assert.equal(committed.length, 1)
  fixture.addReport(2, 1)
  const next = reports(fixture)
  for (let image = 0; image < 5; image++) next.unresponsiveLeaders.publish(fixture.image)
  assert.equal(next.committed.length, 1)
})

test('does not report an unresponsive leader if the follower or the leader has no session', () => {
  const fixture = new Fixture()
  const dead = reports(fixture, { isLive: false })
  dead.unresponsiveLeaders.report(1)
  const alive = reports(fixture)
  alive.unresponsiveLeaders.report(7)
  const starting = reports(fixture, { hasLease: false })
  starting.unresponsiveLeaders.report(1)
  assert.deepEqual([...dead.committed, ...alive.committed, ...starting.committed], [])
})

test('a follower that reported the leader attempts the session revocation once, and retries only after a commit conflict', async () => {
  const fixture = new Fixture()
  fixture.addReport(2, 1)
  fixture.addReport(3, 1)
  const { unresponsiveLeaders, committed } = reports(fixture)
  unresponsiveLeaders.report(1)
  unresponsiveLeaders.publish(fixture.image)
  unresponsiveLeaders.publish(fixture.image)
  assert.equal(committed.length, 1)
  const conflicting = reports(fixture, { outcome: { type: 'conflict' } })
  conflicting.unresponsiveLeaders.report(1)
  conflicting.unresponsiveLeaders.publish(fixture.image)
  await Promise.resolve()
  await Promise.resolve()
  conflicting.unresponsiveLeaders.publish(fixture.image)
  assert.equal(conflicting.committed.length, 2)
  fixture.put(unresponsiveReportKey(1, 2), null)
  const bystander = reports(fixture)
  bystander.unresponsiveLeaders.publish(fixture.image)
  assert.deepEqual(bystander.committed, [])
})

/** Broker 1 is the controller, and these brokers have reported it. */
function reportedController(reporters: readonly number[], { brokers = [1, 2, 3], leader = 3 } = {}): Fixture {
  const fixture = new Fixture([{ leader }], brokers)
  fixture.put(CONTROLLER_KEY, encodeController(1))
  for (const id of reporters) fixture.addReport(id, 1)
  return fixture
}

type Cut = { brokers?: number[]; unreachable: { [id: number]: number[] } }

const CUTS: [rule: string, Cut, isDeposed: boolean][] = [
  ['it cannot reach the controller, and a third broker has no cut', { unreachable: { 2: [1] } }, true],
  ['it is the only other broker, and cannot reach the controller', { brokers: [1, 2], unreachable: { 2: [1] } }, true],
  ['neither of two brokers reaches the other', { brokers: [1, 2], unreachable: { 1: [2], 2: [1] } }, false],
  ['it reaches no other broker either', { unreachable: { 2: [1, 3] } }, false],
  ['it cannot reach another broker', { unreachable: { 2: [3] } }, false],
  ['only another broker has a cut', { unreachable: { 3: [1] } }, false],
]

for (const [rule, { brokers = [1, 2, 3], unreachable }, isDeposed] of CUTS) {
  test(`a broker ${isDeposed ? 'ends' : 'does not end'} the term of a controller if ${rule}`, async () => {
    const fixture = reportedController([], { brokers, leader: 1 })
    for (const id of brokers) fixture.sign(id, false, unreachable[id])
    const { unresponsiveLeaders, committed } = reports(fixture)
    unresponsiveLeaders.publish(fixture.image)
    const ifRevision = [{ key: CONTROLLER_KEY, revision: fixture.image.controllerEpoch }]
    assert.deepEqual(committed, isDeposed ? [{ ifRevision, puts: [], deletes: [CONTROLLER_KEY] }] : [])
  })
}

const RETRIES: [outcome: CommitOutcome | Error, commits: number][] = [
  [{ type: 'committed', revision: 99 }, 1],
  [{ type: 'conflict' }, 2],
  [{ type: 'unknown' }, 2],
  [new Error('broken'), 2],
]

for (const [outcome, commits] of RETRIES) {
  for (const [what, leader] of [
    ['session', 1],
    ['term', 3],
  ] as const) {
    const name = outcome instanceof Error ? 'an error' : `the outcome ${outcome.type}`
    test(`the revocation of a ${what} is ${commits === 1 ? 'not ' : ''}repeated after ${name}`, async () => {
      const fixture = reportedController([2, 3], { leader })
      if (what === 'term') fixture.sign(2, false, [1])
      const { unresponsiveLeaders, committed } = reports(fixture, { outcome })
      unresponsiveLeaders.report(1)
      for (let round = 0; round < 2; round++) {
        unresponsiveLeaders.publish(fixture.image)
        unresponsiveLeaders.publish(fixture.image)
        await time.settle()
      }
      const first = what === 'session' ? sessionKey(1) : CONTROLLER_KEY
      assert.deepEqual(
        committed.map(({ deletes }) => deletes[0]),
        Array(commits).fill(first),
      )
    })
  }
}

test('a leader without a session has nothing to revoke', () => {
  const fixture = reportedController([2, 3], { leader: 1 })
  fixture.put(sessionKey(1), null)
  assert.equal(fixture.deleted, null)
})

test('the leader does not count among its followers', () => {
  const fixture = new Fixture([{ replicas: [1, 2, 3, 4], isr: [1, 2, 3, 4] }], [1, 2, 3, 4])
  for (const id of [2, 3]) fixture.addReport(id, 1)
  assert.deepEqual(fixture.deleted, [sessionKey(1), unresponsiveReportKey(1, 2), unresponsiveReportKey(1, 3)])
})

// biome-ignore format: a table
const HOST_VOTES: [rule: string, hosts: string, reporters: number[], isRevoked: boolean][] = [
  ['an isolated host with many brokers does not outvote another host', 'abbbc', [2, 3, 4], false],
  ['one broker of each of two hosts outvotes their other brokers', 'abbbc', [2, 5], true],
  ['two of four hosts are no majority, however many brokers they have', 'abbbcde', [2, 3, 4, 5], false],
  ['each broker has a vote if the cluster is on one host', 'aaaa', [2, 3], true],
]

for (const [rule, hosts, reporters, isRevoked] of HOST_VOTES) {
  test(rule, () => {
    const brokers = Array.from(hosts, (_, i) => i + 1)
    const fixture = new Fixture()
    fixture.image = clusterImage([{ replicas: brokers, isr: brokers }], { brokers, hosts })
    for (const id of reporters) fixture.addReport(id, 1)
    assert.equal(fixture.deleted !== null, isRevoked)
  })
}
