import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { entryOf } from '../testing/client-entries.ts'
import { mergeClients } from './merge-clients.ts'

/** Broker N answers at N × 1,000 ms. */
const on = (nodeId: number, fields = {}) => ({ nodeId, nowMs: 1000 * nodeId, entry: entryOf(fields) })
const merged = (...entries: ReturnType<typeof on>[]) => mergeClients(entries, undefined)
const one = (...entries: ReturnType<typeof on>[]) => merged(...entries)[0]!

test("a client's totals count each broker once, and its traffic counts each entry", () => {
  const library = { softwareName: 'rdkafka', softwareVersion: '2' }
  const first = { ...library, connections: 2, throttledRequests: 3, lastThrottleMs: 10, throttleAgeMs: 0 }
  const second = {
    ...library,
    connections: 5,
    throttledRequests: 4,
    lastThrottleMs: 20,
    throttleAgeMs: 1500,
    idleCloseAgeMs: 0,
  }
  const [client, ...others] = merged(
    on(2, { ...second, topic: 'u', bytes: 100, bytesPerSecond: 1, firstAgeMs: 1900, lastAgeMs: 1200 }),
    on(2, { ...second, bytes: 20, bytesPerSecond: 2, firstAgeMs: 1500, lastAgeMs: 50, isReplicated: true }),
    on(1, { ...first, bytes: 3, bytesPerSecond: 4, firstAgeMs: 700, lastAgeMs: 600, isReplicated: true }),
  )
  assert.deepEqual(others, [])
  assert.deepEqual(client, {
    principal: 'User:ann',
    clientId: 'app',
    address: '::1',
    library: { name: 'rdkafka', version: '2' },
    connections: 7,
    brokers: [2, 1],
    lastSeenMs: 1950,
    activities: [
      {
        kind: 'read',
        acks: null,
        isIdempotent: false,
        isTransactional: false,
        groups: [],
        bytes: 123,
        bytesPerSecond: 7,
        firstSeenMs: 100,
        lastSeenMs: 1950,
        topics: [
          { name: 't', isReplicated: true, bytes: 23, bytesPerSecond: 6, firstSeenMs: 300, lastSeenMs: 1950 },
          { name: 'u', isReplicated: false, bytes: 100, bytesPerSecond: 1, firstSeenMs: 100, lastSeenMs: 800 },
        ],
      },
    ],
    errors: [],
    throttling: { requests: 7, lastMs: 1000, delayMs: 10 },
    closedIdleMs: 2000,
  })
})

test('clients differ by each part of their identity, and are sorted by user, client id and address', () => {
  const identities = [
    { principal: 'User:bob', clientId: 'a' },
    { clientId: 'b', address: '10.0.0.1' },
    { address: '::2' },
    { softwareName: 'n', softwareVersion: '2' },
    { softwareName: 'n', softwareVersion: '1' },
    {},
    { principal: 'User:cy' },
  ]
  const clients = merged(...identities.map((fields) => on(1, fields)))
  assert.deepEqual(
    clients.map(({ principal, clientId, address, library }) => [principal, clientId, address, library?.version].join()),
    [
      'User:ann,app,::1,2',
      'User:ann,app,::1,1',
      'User:ann,app,::1,',
      'User:ann,app,::2,',
      'User:ann,b,10.0.0.1,',
      'User:bob,a,::1,',
      'User:cy,app,::1,',
    ],
  )
  assert.deepEqual([clients[2]!.library, clients[2]!.throttling], [null, null])
})

test('activities differ by kind, acks, idempotence, transactions and groups, and the latest comes first', () => {
  const roles = [
    { kind: 'write', acks: 0 },
    { kind: 'write', acks: 1 },
    { kind: 'write', acks: -1 },
    { kind: 'write', acks: -1, isIdempotent: true },
    { kind: 'write', acks: -1, isIdempotent: true, isTransactional: true },
    { kind: 'share-read' },
    { kind: 'read' },
    { kind: 'read', topic: 'u' },
  ]
  const groups = ['g2', 'g1', 'g2'].map((groupId, i) => on(i + 1, { kind: 'group', groupId }))
  const { activities } = one(...roles.map((role, i) => on(1, { ...role, lastAgeMs: 100 - i })), ...groups)
  assert.deepEqual(
    activities.map((it) => [it.kind, it.acks, it.isIdempotent, it.isTransactional, ...it.groups].join(' ')),
    [
      'read  false false',
      'read  false false g1 g2',
      'share-read  false false g1 g2',
      'write all true true',
      'write all true false',
      'write all false false',
      'write 1 false false',
      'write 0 false false',
    ],
  )
})

test('a client has the newest error of each topic', () => {
  const failed = (nodeId: number, topic: string, error: ErrorName, lastAgeMs: number) =>
    on(nodeId, { kind: 'error', topic, lastErrorCode: errorCode(error), lastErrorApi: `api${nodeId}`, lastAgeMs })
  const { errors, activities } = one(
    on(1, { topic: 'u' }),
    failed(1, 't', 'MESSAGE_TOO_LARGE', 100),
    failed(2, 't', 'INVALID_RECORD', 300),
    failed(2, '', 'GROUP_AUTHORIZATION_FAILED', 200),
  )
  assert.deepEqual(errors, [
    { error: 'GROUP_AUTHORIZATION_FAILED', api: 'api2', topic: null, atMs: 1800 },
    { error: 'INVALID_RECORD', api: 'api2', topic: 't', atMs: 1700 },
  ])
  assert.equal(activities.length, 1)
})

test("a client that only commits is omitted, and one without a topic is omitted from a topic's list", () => {
  const entries = [
    on(1, { clientId: 'tool', kind: 'group', groupId: 'g' }),
    on(1, { clientId: 'denied', kind: 'error', topic: '' }),
    on(1, { clientId: 'reader', kind: 'error', topic: '' }),
    on(1, { clientId: 'reader' }),
  ]
  const ids = (topic?: string) => mergeClients(entries, topic).map(({ clientId }) => clientId)
  assert.deepEqual([ids(), ids('t')], [['denied', 'reader'], ['reader']])
})

test('a client whose connections were never closed as idle has no time of such a closure', () => {
  assert.equal(one(on(1), on(2)).closedIdleMs, undefined)
})
