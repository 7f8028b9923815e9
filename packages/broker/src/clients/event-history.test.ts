import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { CoordinatorEvent } from '../coordinator/runtime/events.ts'
import { EventHistory } from './event-history.ts'
import { subjectOf } from './event-table.ts'

function open(rowsMax = 100) {
  const clock = new FakeTime()
  const logger = new MemoryLogger()
  const history = new EventHistory({ clock, logger, rowsMax })
  const record = (cause: CoordinatorEvent['cause'], clientId: string, more: Partial<CoordinatorEvent> = {}): void =>
    history.record({ cause, name: 'g', client: { clientId, clientHost: '/h' }, principal: 'User:ann', ...more })
  const rows = (name = 'g', isTransactional = false): string[] =>
    history.table.rowsOf(subjectOf(name, { isTransactional }), clock.monotonicMs()).map((row) => {
      const clients = row.clients.map(({ clientId }) => clientId).join()
      return `${row.count} ${row.cause} ${clients}${row.hasMoreClients ? '+' : ''}`.trim()
    })
  return { clock, logger, history, record, rows }
}

test('1,000 members that leave and join take a row and a line for each cause, and a line a minute', async () => {
  const { clock, logger, history, record, rows } = open()
  for (let i = 0; i < 1_000; i++) {
    record('member-left', `${i}`)
    record('member-joined', `${i}`, { reason: `with the id ${i}` })
    await clock.run(100)
  }
  assert.deepEqual(rows(), ['1000 member-left 0,1,2+', '1000 member-joined 0,1,2+'])
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields['times']),
    [undefined, undefined, 600, 600],
  )
  assert.equal(history.counters.get('member-left')!.value, 1_000)
})

test('a repetition raises a count, and another client, reason or offset gets its own row', async () => {
  const { clock, logger, record, rows } = open()
  for (const clientId of ['a', 'a', 'b', 'a']) {
    await clock.run(10_001)
    record('session-expired', clientId)
  }
  record('session-expired', 'c')
  assert.equal(logger.lines.length, 4)
  record('member-left', 'a', { reason: 'closed' })
  record('member-left', 'b', { reason: 'too slow' })
  for (const toOffset of [1, 1, 2]) record('offsets-reset', 'tool', { partitions: [{ topic: 't', toOffset }] })
  assert.deepEqual(rows(), [
    ...['3 session-expired a', '1 session-expired b', '1 session-expired c'],
    ...['1 member-left a', '1 member-left b', '2 offsets-reset tool', '1 offsets-reset tool'],
  ])
})

test('many deployments displace no other cause, and are still counted', async () => {
  const { clock, logger, record, rows } = open()
  record('offsets-reset', 'tool')
  for (let i = 0; i < 20; i++) {
    await clock.run(60_000)
    record('member-joined', `${i}`)
  }
  const recent = [15, 16, 17, 18, 19].map((i) => `1 member-joined ${i}`)
  assert.deepEqual(rows(), ['1 offsets-reset tool', '15 member-joined', ...recent])
  for (let i = 0; i < 20; i++) record('offsets-reset', `${i}`)
  assert.equal(logger.lines.length, 1 + 20 + 5)
})

test("a flood erases no other user's events, and suppresses no failure in the log", () => {
  const { logger, record, rows } = open()
  record('offsets-reset', 'tool')
  record('session-expired', 'a', { principal: undefined, owner: 'User:ann' })
  record('sync-timed-out', 'b', { principal: undefined })
  for (let i = 0; i < 1_000; i++) record('member-joined', 'x', { name: `flood ${i}`, principal: 'User:bob' })
  record('commit-rejected', 'a')
  assert.equal(logger.lines.at(-1)!.fields['event'], 'group.commit-rejected')
  for (let i = 0; i < 1_000; i++) {
    record('session-expired', 'x', { name: `flood ${i}`, principal: undefined, owner: 'User:bob' })
    record('offsets-expired', 'x', { name: `flood ${i}`, principal: undefined })
  }
  assert.deepEqual(rows(), ['1 offsets-reset tool', '1 session-expired a', '1 sync-timed-out b', '1 commit-rejected a'])
})

test('names that begin alike, and a group and a transactional id of one name, have their own events', () => {
  const { record, rows } = open()
  const long = 'x'.repeat(1_000)
  record('member-joined', long, { name: `${long}1` })
  record('transaction-timed-out', 'p')
  assert.deepEqual([rows(`${long}1`), rows(`${long}2`)], [[`1 member-joined ${'x'.repeat(256)}`], []])
  assert.deepEqual([rows('g'), rows('g', true)], [[], ['1 transaction-timed-out p']])
})

test('a log line has the details that its event has', () => {
  const { logger, record } = open()
  const partitions = [
    { topic: 't', partition: 0, fromOffset: 0, toOffset: 0 },
    { topic: 'u' },
    { topic: 'v' },
    { topic: 'w' },
  ]
  const other = { clientId: 'b', clientHost: '/i' }
  record('offsets-reset', 'a', {
    partitions,
    other,
    instanceId: 'pod',
    reason: 'why',
    error: 'UNKNOWN_MEMBER_ID',
    timeoutMs: 0,
  })
  record('transaction-timed-out', 'p', { principal: 'User:ANONYMOUS' })
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields),
    [
      {
        event: 'group.offsets-reset',
        group: 'g',
        clientId: 'a',
        client: 'h',
        principal: 'User:ann',
        otherClientId: 'b',
        otherClient: 'i',
        instanceId: 'pod',
        reason: 'why',
        code: 'UNKNOWN_MEMBER_ID',
        timeoutMs: 0,
        partitions: 't:0 from 0 to 0, u, v',
        others: 1,
      },
      { event: 'transaction.timed-out', transactionalId: 'g', clientId: 'p', client: 'h' },
    ],
  )
})

test('events that differ in what explains them get their own rows', () => {
  const differences = {
    timeoutMs: [
      'member-returned',
      'session-expired',
      'rebalance-timed-out',
      'sync-timed-out',
      'join-rejected',
      'transaction-timed-out',
    ],
    reason: ['member-rejoined', 'member-removed'],
    error: ['join-rejected', 'instance-conflict', 'commit-rejected'],
    instanceId: ['instance-conflict'],
    partitions: [
      'subscription-changed',
      'topics-changed',
      'offsets-deleted',
      'offsets-expired',
      'records-missed',
      'offset-beyond-end',
    ],
  } as const
  const values = {
    timeoutMs: 1,
    reason: 'why',
    error: 'ILLEGAL_GENERATION',
    instanceId: 'pod',
    partitions: [{ topic: 't' }],
  }
  for (const field of Object.keys(differences) as (keyof typeof differences)[]) {
    for (const cause of differences[field]) {
      const { record, rows } = open()
      for (const more of [{}, { [field]: values[field] }, {}]) record(cause, 'a', { client: undefined, ...more })
      assert.deepEqual(rows('g', cause === 'transaction-timed-out'), [`2 ${cause}`, `1 ${cause}`], field)
    }
  }
})

test('a burst names each client once, by its id and its host, and a later event gets its own row', async () => {
  const { clock, record, rows } = open()
  for (const clientId of ['a', 'b', 'a']) record('member-joined', clientId)
  record('member-joined', 'a', { client: { clientId: 'a', clientHost: '/other' } })
  record('member-joined', 'b')
  await clock.run(10_001)
  record('member-joined', 'b')
  assert.deepEqual(rows(), ['5 member-joined a,b,a', '1 member-joined b'])
})

test('a full table drops the row whose last event is the oldest, and says when that was', async () => {
  const { clock, history, record, rows } = open(2)
  const times: number[] = []
  for (const name of ['g', 'h', 'g', 'i']) {
    await clock.run(1)
    times.push(clock.monotonicMs())
    record('member-joined', 'a', { name })
  }
  assert.deepEqual([rows('g'), rows('h'), history.table.evictedMs], [['2 member-joined a'], [], times[1]])
})

test('a burst goes on after a pause of exactly ten seconds', async () => {
  const { clock, logger, record, rows } = open()
  for (const clientId of ['a', 'b', 'c']) {
    record('member-joined', clientId)
    await clock.run(10_000)
  }
  assert.deepEqual([rows(), logger.lines.length], [['3 member-joined a,b,c'], 1])
})

test('events of one instant are all counted, also if they need a summary', () => {
  const { record, rows } = open()
  for (let i = 0; i < 20; i++) record('offsets-reset', 'tool', { partitions: [{ topic: 't', toOffset: i }] })
  assert.deepEqual(rows().sort(), [...Array(5).fill('1 offsets-reset tool'), '15 offsets-reset'])
})

test('a flood of leaves or of new producers suppresses no failure in the log', () => {
  for (const cause of ['member-left', 'producer-replaced'] as const) {
    const { logger, record } = open()
    for (let i = 0; i < 1_000; i++) record(cause, 'x', { name: `flood ${i}` })
    record('commit-rejected', 'a')
    assert.equal(logger.lines.at(-1)!.fields['event'], 'group.commit-rejected', cause)
  }
})

test('a log line names no user if no request has caused the event, and keeps empty names empty', () => {
  const { logger, record } = open()
  record('offsets-expired', '', { principal: undefined, partitions: [{ topic: '', partition: 0 }] })
  const expected = { event: 'group.offsets-expired', group: 'g', clientId: '', client: 'h', partitions: ':0' }
  assert.deepEqual(logger.lines[0]!.fields, expected)
})
