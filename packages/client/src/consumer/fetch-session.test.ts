import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { FetchSession, type SessionRow } from './fetch-session.ts'

const BY_ID = { usesIds: true }

const row = (partition: number, fetchOffset: number, topicId = 'first'): SessionRow => ({
  topic: 't',
  topicId,
  partition,
  currentLeaderEpoch: 3,
  fetchOffset,
  lastFetchedEpoch: -1,
  partitionMaxBytes: 1000,
})

/** Returns the session fields of the next request, and the partitions that the request includes and removes. */
function nextRequest(session: FetchSession, rows: readonly SessionRow[], how = BY_ID) {
  const { sessionId, sessionEpoch, named, forgotten } = session.next(rows, how)
  const offsets = named.map(({ partition, fetchOffset }) => [partition, fetchOffset])
  return [sessionId, sessionEpoch, offsets, forgotten.map(({ partition, topicId }) => `${topicId} ${partition}`)]
}

/** Creates a session with id 9 that contains partition 0 at offset 5 and partition 1 at offset 7. */
function opened(): FetchSession {
  const session = new FetchSession()
  const rows = [row(0, 5), row(1, 7)]
  assert.deepEqual(
    nextRequest(session, rows),
    [
      0,
      -1,
      [
        [0, 5],
        [1, 7],
      ],
      [],
    ],
    'the first request does not create a session',
  )
  session.onResponse(0, 2)
  assert.deepEqual(nextRequest(session, rows), [
    0,
    0,
    [
      [0, 5],
      [1, 7],
    ],
    [],
  ])
  session.onResponse(9, 2)
  return session
}

test('an incremental fetch includes changed partitions, and removes omitted ones', () => {
  const session = opened()
  assert.deepEqual(nextRequest(session, [row(0, 5), row(1, 7)]), [9, 1, [], []])
  session.onResponse(9, 0)
  assert.deepEqual(nextRequest(session, [row(0, 6), row(2, 1)]), [
    9,
    2,
    [
      [0, 6],
      [2, 1],
    ],
    ['first 1'],
  ])
  session.onResponse(9, 2)
  assert.deepEqual(nextRequest(session, [row(0, 6), row(1, 7), row(2, 1)]), [9, 3, [[1, 7]], []])
})

test('lists a recreated topic in ForgottenTopicsData only when fetching by topic id', () => {
  const session = opened()
  assert.deepEqual(nextRequest(session, [row(0, 0, 'second'), row(1, 7)]), [9, 1, [[0, 0]], ['first 0']])
  const named = { usesIds: false }
  const byName = new FetchSession()
  nextRequest(byName, [row(0, 5)], named)
  byName.onResponse(0, 1)
  nextRequest(byName, [row(0, 5)], named)
  byName.onResponse(4, 1)
  assert.deepEqual(nextRequest(byName, [row(0, 0, 'second')], named), [4, 1, [[0, 0]], []])
})

test('after a lost response or a session error, the next request is a full fetch that closes the old session', () => {
  const all = [
    [0, 5],
    [1, 7],
  ]
  const rows = [row(0, 5), row(1, 7)]
  const ends: [(session: FetchSession) => void, number][] = [
    [(session) => session.lost(), 9],
    [(session) => session.onError('INVALID_FETCH_SESSION_EPOCH'), 9],
    [(session) => session.onError('FETCH_SESSION_ID_NOT_FOUND'), 0],
    [(session) => session.onResponse(0, 0), 0],
  ]
  for (const [end, sessionId] of ends) {
    const session = opened()
    nextRequest(session, rows)
    end(session)
    assert.deepEqual(nextRequest(session, rows), [sessionId, 0, all, []])
  }
  const mixed = opened()
  assert.deepEqual(nextRequest(mixed, [row(0, 5, ZERO_UUID)], { usesIds: false }), [9, 0, [[0, 5]], []])
})

test('does not use a fetch session that omits some of the requested partitions', () => {
  const session = new FetchSession()
  const rows = [row(0, 5), row(1, 7)]
  nextRequest(session, rows)
  session.onResponse(0, 2)
  nextRequest(session, rows)
  session.onResponse(9, 1)
  assert.deepEqual(nextRequest(session, rows), [
    9,
    0,
    [
      [0, 5],
      [1, 7],
    ],
    [],
  ])
})

test('a session is closed only once', () => {
  const session = opened()
  assert.deepEqual(session.end(), { sessionId: 9, sessionEpoch: -1 })
  assert.equal(session.end(), null)
})
