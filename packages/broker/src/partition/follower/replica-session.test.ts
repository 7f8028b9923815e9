import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicaSession, type SessionEntry } from './replica-session.ts'

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ'

const entry = (index: number, fetchOffset: number): SessionEntry => ({
  topicId: TOPIC,
  index,
  currentLeaderEpoch: 3,
  fetchOffset,
  syncedOffset: fetchOffset,
  lastFetchedEpoch: 3,
  logStartOffset: 0,
  cleanOffset: -1,
  highWatermark: 0,
  bytesMax: 1000,
})

/** Sets the session entries, and returns the next request. */
function nextRequest(session: ReplicaSession, ...entries: readonly SessionEntry[]) {
  for (const entry of entries) session.set(entry)
  const { sessionEpoch, topics, forgottenTopicsData } = session.next()
  return {
    epoch: sessionEpoch,
    named: topics!.flatMap(({ partitions }) =>
      partitions.map(({ partition, fetchOffset }) => [partition, fetchOffset]),
    ),
    forgotten: forgottenTopicsData!.flatMap(({ partitions }) => [...partitions]),
  }
}

test('the first request lists all partitions, and later requests list only changed and forgotten partitions', () => {
  const session = new ReplicaSession()
  assert.deepEqual(nextRequest(session, entry(0, 5), entry(1, 7)), { epoch: 0, named: [[0, 5], [1, 7]], forgotten: [] }) // biome-ignore format: a table
  session.handleResponse(9)
  assert.deepEqual(nextRequest(session, entry(0, 6), entry(1, 7)), { epoch: 1, named: [[0, 6]], forgotten: [] })
  session.handleResponse(9)
  session.leaveOut(entry(1, 7))
  assert.deepEqual(nextRequest(session), { epoch: 2, named: [], forgotten: [1] })
  session.handleResponse(9)
  assert.deepEqual(nextRequest(session, entry(1, 7)), { epoch: 3, named: [[1, 7]], forgotten: [] })
  session.handleResponse(9)
  session.leaveOut(entry(1, 7))
  assert.deepEqual(
    nextRequest(session, entry(1, 7)),
    { epoch: 4, named: [], forgotten: [] },
    'the partition is added again before the next request',
  )
})

test('sends a full fetch request if the fetch session was lost or the leader did not create one', () => {
  const session = new ReplicaSession()
  nextRequest(session, entry(0, 5))
  session.handleResponse(9)
  session.reset()
  assert.deepEqual(nextRequest(session), { epoch: 0, named: [[0, 5]], forgotten: [] })
  session.handleResponse(0)
  assert.deepEqual(nextRequest(session), { epoch: 0, named: [[0, 5]], forgotten: [] })
})

test('a request that adds partitions to a pending fetch omits other session changes until the next fetch', () => {
  const session = new ReplicaSession()
  nextRequest(session, entry(0, 5), entry(1, 7))
  session.handleResponse(9)
  session.leaveOut(entry(1, 7))
  assert.deepEqual(nextRequest(session), { epoch: 1, named: [], forgotten: [1] })
  assert.equal(session.extension(), null)
  session.set(entry(0, 6))
  session.set(entry(1, 8))
  const { sessionId, sessionEpoch, topics } = session.extension()!
  assert.deepEqual([sessionId, sessionEpoch], [9, 2])
  assert.deepEqual(
    topics!.flatMap(({ partitions }) => partitions.map(({ partition, fetchOffset }) => [partition, fetchOffset])),
    [[1, 8]],
  )
  assert.deepEqual([session.lastSent(entry(0, 0))!.fetchOffset, session.lastSent(entry(1, 0))!.fetchOffset], [5, 8])
  session.handleResponse(9)
  assert.deepEqual(nextRequest(session), { epoch: 3, named: [[0, 6]], forgotten: [] })
})

test('a partition is not listed again only because its high watermark has changed', () => {
  const session = new ReplicaSession()
  nextRequest(session, entry(0, 5))
  session.handleResponse(9)
  assert.deepEqual(nextRequest(session, { ...entry(0, 5), highWatermark: 5 }).named, [])
})

test('an extension reports a new fsynced offset, and never moves the position of the fetch in flight', () => {
  const ahead = (index: number): SessionEntry => ({ ...entry(index, 9), syncedOffset: 5 })
  const rows: [change: Partial<SessionEntry>, expected: number[][] | undefined][] = [
    [{}, undefined],
    [{ syncedOffset: 7 }, [[1, 7, 9]]],
    [{ syncedOffset: 9 }, [[1, 9, -1]]],
    [{ syncedOffset: 9, fetchOffset: 10 }, undefined],
    [{ syncedOffset: 9, currentLeaderEpoch: 4 }, undefined],
  ]
  for (const [change, expected] of rows) {
    const session = new ReplicaSession()
    nextRequest(session, ahead(0), ahead(1))
    session.handleResponse(9)
    session.set({ ...ahead(1), ...change })
    const listed = session.extension()?.topics?.[0]?.partitions
    assert.deepEqual(
      listed?.map(({ partition, fetchOffset, readOffset }) => [partition, fetchOffset, readOffset]),
      expected,
    )
  }
})
