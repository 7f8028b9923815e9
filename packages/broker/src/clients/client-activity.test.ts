import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import { errorCode } from '@ottla/protocol'
import { contextOf } from '../testing/admin-fixture.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { ClientActivity } from './client-activity.ts'
import type { Role } from './client-table.ts'
import { RETENTION_MS } from './fair-entries.ts'

const TOPIC = { name: 't', id: 'id', partitions: [{ replicas: [1, 2] }, { replicas: [1] }] } as unknown as TopicImage
const IMAGE = { topicsById: new Map([['id', TOPIC]]) } as unknown as MetadataImage
const BATCH = { name: 't', index: 0, acks: 1, records: batchOf() }

function start(options = {}) {
  const clients = new ClientActivity({ clock: new FakeTime(), image: () => IMAGE, ...options })
  const entries = (nowMs = 0) => [...clients.table.after(0, { nowMs })]
  const names = () => entries().map(({ client }) => `${client.name.clientId} x${client.connections}`)
  return { clients, entries, names }
}

const sender = (fields = {}) => ({ ...contextOf(12), ...fields })

test('counts the open connections of a client, also if one changes its client id or closes during a request', () => {
  const { clients, names } = start()
  const closing = new AbortController()
  const write = (fields: object) => clients.of(sender(fields))!.wrote(TOPIC, BATCH, 0)
  write({ connectionId: 1, clientId: 'a' })
  write({ connectionId: 2, clientId: 'a', closed: closing.signal })
  assert.deepEqual(names(), ['a x2'])
  write({ connectionId: 2, clientId: 'ab', closed: closing.signal })
  assert.deepEqual(names(), ['a x1', 'ab x1'])
  closing.abort()
  write({ connectionId: 2, clientId: 'c', closed: closing.signal })
  assert.deepEqual(names(), ['a x1', 'ab x0', 'c x0'])
})

test('a connected client that was evicted or has expired returns with its next request', () => {
  const { clients, entries, names } = start({ entriesMax: 1 })
  const write = (connectionId: number, receivedMs: number) =>
    clients.of(sender({ connectionId, clientId: `c${connectionId}`, receivedMs }))!.wrote(TOPIC, BATCH, 0)
  write(1, 10)
  write(2, 20)
  write(1, 30)
  assert.deepEqual([names(), clients.table.evictedMs], [['c1 x1'], 20])
  assert.deepEqual(entries(31 + RETENTION_MS), [])
  write(1, 40 + RETENTION_MS)
  assert.deepEqual([names(), entries()[0]!.bytes, clients.table.evictedMs], [['c1 x1'], BATCH.records.length, 20])
})

test("leaves out the cluster's own traffic, but no client can hide from a broker that has an authorizer", () => {
  const isListed = (fields: object, controlsAccess: boolean) =>
    start({ controlsAccess }).clients.of(sender(fields)) !== null
  assert.equal(isListed({ brokerId: 2 }, true), false)
  assert.equal(isListed({ principal: 'Service:health?topic=*' }, true), false)
  assert.equal(isListed({ clientId: 'broker-2-coordinators' }, false), false)
  assert.equal(isListed({ clientId: 'broker-2-coordinators' }, true), true)
})

test('the metric counts accepted batches with acks=0 or acks=1 for replicated partitions', () => {
  const { clients } = start()
  const activity = clients.of(sender())!
  for (const acks of [-1, 0, 1, 1, 2]) for (const index of [0, 1]) activity.wrote(TOPIC, { ...BATCH, acks, index }, 0)
  activity.wrote(TOPIC, BATCH, errorCode('NOT_LEADER_OR_FOLLOWER'))
  assert.deepEqual(
    clients.unsafeWrites.map(({ value }) => value),
    [1, 2],
  )
})

test('a change of leader does not replace the last error, and a rejected batch has no bytes', () => {
  const { clients, entries } = start()
  for (const error of ['MESSAGE_TOO_LARGE', 'NOT_LEADER_OR_FOLLOWER'] as const)
    clients.of(sender())!.wrote(TOPIC, BATCH, errorCode(error))
  assert.deepEqual(
    entries().map(({ role, bytes, errorCode: code }) => [(role as Role).kind, bytes, code]),
    [
      ['error', 0, errorCode('MESSAGE_TOO_LARGE')],
      ['write', 0, 0],
    ],
  )
})

test('each part of an identity makes another client, also on one connection', () => {
  const { clients, entries } = start()
  const fields = { principal: 'User:a', clientId: 'a', clientAddress: '::1' }
  let current = sender({ clientSoftwareName: 'unknown', clientSoftwareVersion: 'unknown' })
  for (const change of Object.entries({ ...fields, clientSoftwareName: 'n', clientSoftwareVersion: 'v' })) {
    clients.of(current)!.wrote(TOPIC, BATCH, 0)
    current = { ...current, [change[0]]: change[1] }
  }
  clients.of(current)!.wrote(TOPIC, BATCH, 0)
  assert.deepEqual(
    entries().map(({ client }) => `${Object.values(client.name).join()} x${client.connections}`),
    [
      'User:ANONYMOUS,test,127.0.0.1,, x0',
      'User:a,test,127.0.0.1,, x0',
      'User:a,a,127.0.0.1,, x0',
      'User:a,a,::1,, x0',
      'User:a,a,::1,n, x0',
      'User:a,a,::1,n,v x1',
    ],
  )
})

test('a connection keeps its recorder, also with a client id that is cut, until it closes', () => {
  const { clients } = start()
  const closing = new AbortController()
  const long = sender({ clientId: `a${'x'.repeat(300)}`, closed: closing.signal })
  const first = clients.of(long)
  assert.equal(clients.of(long), first)
  const renamed = { ...long, clientId: `b${'x'.repeat(300)}` }
  const second = clients.of(renamed)
  assert.notEqual(second, first)
  closing.abort()
  assert.notEqual(clients.of(renamed), second)
})

test("a connection of the cluster's own may change its identity, and close", () => {
  const { clients, names } = start()
  const closing = new AbortController()
  const from = (clientId: string) => clients.of(sender({ clientId, closed: closing.signal }))
  assert.equal(from('broker-12-coordinators'), null)
  for (const clientId of ['my-broker-1-coordinators', 'broker-1-coordinators-2']) from(clientId)!.wrote(TOPIC, BATCH, 0)
  assert.equal(from('broker-1-coordinators'), null)
  closing.abort()
  assert.equal(from('broker-1-coordinators'), null)
  assert.deepEqual(names(), ['my-broker-1-coordinators x0', 'broker-1-coordinators-2 x0'])
})

test('remembers which broker was last unregistered, and when', async () => {
  const time = new FakeTime()
  const { clients } = start({ clock: time })
  const publish = (...ids: number[]) => clients.publish({ brokers: new Map(ids.map((id) => [id, {} as never])) })
  publish(1, 2)
  publish(1, 2, 3)
  assert.equal(clients.removedBroker, null)
  await time.advance(500)
  publish(1, 3)
  assert.deepEqual(clients.removedBroker, { id: 2, atMs: clients.startedMs + 500 })
  assert.equal(clients.startedMs + 500, time.monotonicMs())
})

test('remembers when the broker has closed an idle connection of a client, and ignores one without entries', async () => {
  const time = new FakeTime()
  const { clients, entries } = start({ clock: time })
  clients.of(sender({ connectionId: 1 }))!.wrote(TOPIC, BATCH, 0)
  clients.of(sender({ connectionId: 2 }))
  clients.of(sender({ connectionId: 3, clientId: 'broker-1-coordinators' }))
  await time.advance(500)
  for (const connectionId of [1, 2, 3, 4]) clients.closesIdle(connectionId)
  assert.equal(entries()[0]!.client.closedIdleAtMs, time.monotonicMs())
})
