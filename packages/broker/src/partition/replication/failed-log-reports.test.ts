import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { ProtocolError } from '@ottla/protocol'
import type { FailedLog, FailedLogs } from '../../cluster/commands/partition-commands.ts'
import { LIVE_SESSION } from '../../testing/no-cluster.ts'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { FailedLogReports } from './failed-log-reports.ts'

const AGAIN_MS = 1000

function fixture() {
  const time = new FakeTime()
  const reported: FailedLogs[] = []
  const state = {
    image: clusterImage([{}, {}, {}]),
    logs: [] as FailedLog[],
    outcome: null as null | ProtocolError,
    error: null as null | Error,
    isLost: false,
  }
  const reports = new FailedLogReports({
    brokerId: 1,
    session: { ...LIVE_SESSION, epoch: 11 },
    image: () => state.image,
    failedLogs: () => state.logs,
    isLost: () => state.isLost,
    timers: time,
    logger: new MemoryLogger(),
    controller: {
      reportFailedLogs: async (failed) => {
        reported.push(failed)
        if (state.error !== null) throw state.error
        return state.outcome
      },
    },
  })
  const fail = (...indexes: number[]): void => {
    for (const index of indexes) {
      state.logs.push({ topicId: TOPIC_ID, index, failedEpoch: 4 })
      reports.logFailed()
    }
  }
  const reportedIndexes = () => reported.map(({ logs }) => logs.map(({ index }) => index))
  return { time, reported, state, reports, fail, reportedIndexes }
}

test('reports logs that fail in the same event loop iteration in one request, with the current broker epoch', async () => {
  const w = fixture()
  w.fail(0, 1)
  await w.time.settle()
  assert.deepEqual(w.reportedIndexes(), [[0, 1]])
  assert.deepEqual([w.reported[0]!.brokerId, w.reported[0]!.brokerEpoch], [1, 11])
  w.reports[Symbol.dispose]()
})

test('resends a log failure report until the metadata image shows that the replica is no longer leader or in sync', async () => {
  const w = fixture()
  w.state.outcome = new ProtocolError('REQUEST_TIMED_OUT')
  w.fail(0)
  await w.time.run(2 * AGAIN_MS)
  assert.deepEqual(w.reportedIndexes(), [[0], [0], [0]])
  w.state.image = clusterImage([{ leader: 2, isr: [2, 3], leaderEpoch: 5 }])
  await w.time.run(5 * AGAIN_MS)
  assert.equal(w.reported.length, 3)
  // The replica was elected although its log is offline, because no other broker knew of the failure.
  w.state.image = clusterImage([{ leader: 1, isr: [1], leaderEpoch: 6 }])
  await w.time.run(AGAIN_MS)
  assert.equal(w.reported.length, 4)
  w.state.logs = []
  await w.time.run(AGAIN_MS)
  assert.equal(w.time.pendingTimers, 0)
  w.fail(1)
  w.state.image = clusterImage([{}, {}])
  await w.time.settle()
  assert.deepEqual(w.reportedIndexes().at(-1), [1])
  w.reports[Symbol.dispose]()
})

test('repeats the report of lost log files while the replica is eligible for leadership, and otherwise sends the report only once', async () => {
  const w = fixture()
  const outside = { leader: 2, isr: [2, 3], leaderEpoch: 5 }
  w.state.image = clusterImage([outside])
  w.fail(0)
  await w.time.run(AGAIN_MS)
  assert.deepEqual(w.reported, [], 'the replica’s files exist')
  w.state.isLost = true
  w.state.outcome = new ProtocolError('REQUEST_TIMED_OUT')
  await w.time.run(AGAIN_MS)
  assert.equal(w.reports.isLossReported(TOPIC_ID, 0), false)
  w.state.outcome = null
  await w.time.run(3 * AGAIN_MS)
  assert.equal(w.reports.isLossReported(TOPIC_ID, 0), true)
  assert.equal(w.reported.length, 2)
  w.state.image = clusterImage([{ ...outside, elr: [1] }])
  await w.time.run(2 * AGAIN_MS)
  assert.equal(w.reported.length, 4)
  w.reports.logOpened(TOPIC_ID, 0)
  assert.equal(w.reports.isLossReported(TOPIC_ID, 0), false, 'a later loss is reported again')
  w.reports[Symbol.dispose]()
})

test('does not report partitions that have a single replica or have been deleted', async () => {
  const w = fixture()
  w.state.image = clusterImage([{ replicas: [1], isr: [1] }])
  w.fail(0, 1)
  await w.time.run(AGAIN_MS)
  assert.deepEqual(w.reported, [])
  w.reports[Symbol.dispose]()
  await w.time.settle()
  assert.equal(w.time.pendingTimers, 0)
})

test('reports every failed log even if thousands of partitions have no other leader candidate', async () => {
  const w = fixture()
  w.state.image = clusterImage([{ isr: [1] }, {}])
  w.fail(...Array<number>(6000).fill(0), 1)
  await w.time.run(AGAIN_MS / 2)
  assert.ok(w.reportedIndexes().flat().includes(1))
  w.reports[Symbol.dispose]()
})

test('resends a report if the controller becomes unavailable before it responds', async () => {
  const w = fixture()
  w.state.error = new Error('The broker is stopping')
  w.fail(0)
  await w.time.run(AGAIN_MS)
  w.state.error = null
  await w.time.run(AGAIN_MS)
  assert.deepEqual(w.reportedIndexes(), [[0], [0], [0]])
  w.reports[Symbol.dispose]()
})
