import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { writeAssignment } from '../coordinator/group/consumer/consumer-protocol.ts'
import { IMAGE, LOGS, ORDERS, recordedClients, sender } from '../testing/client-activity-fixture.ts'
import { GROUP_RECORDERS, recordRejections } from './response-facts.ts'

const BROKER = { brokerId: 2 }

function afterReply(api: string, reply: object, from = {}): string[] {
  const { clients, texts } = recordedClients()
  GROUP_RECORDERS[api]!(clients, { context: sender(from), request: { groupId: 'g' } }, reply)
  return texts()
}

function afterRejections(api: string, rejected: object, { denials = null as object[] | null, from = {} } = {}) {
  const { clients, texts } = recordedClients()
  const rejections = Object.entries(rejected).map(([subject, error]) => ({ subject, code: errorCode(error) }))
  recordRejections(clients, { api, context: { ...sender(from), denials: denials as never }, rejections })
  return texts()
}

test('an accepted commit names the group of its topic, by name or by id', () => {
  const partitions = [{ errorCode: 0 }]
  const topics = [
    { name: 'refused', partitions: [{ errorCode: errorCode('ILLEGAL_GENERATION') }] },
    { name: 'empty', partitions: [] },
    { name: 'absent' },
    { topicId: 'id-deleted', partitions },
    { partitions },
    { name: 'orders', partitions },
    { name: '', topicId: LOGS.id, partitions },
  ]
  assert.deepEqual(afterReply('OffsetCommit', { topics }), ['group g orders', 'group g logs'])
  assert.deepEqual([afterReply('OffsetCommit', {}), afterReply('OffsetCommit', { topics }, BROKER)], [[], []])
})

test("an assignment names the group of its topics, in both protocols, unless it is not a consumer's", () => {
  const both = ['group g orders', 'group g logs']
  const assigned = new Map([ORDERS, LOGS].map(({ id }) => [id, new Set([0])]))
  const assignment = writeAssignment(assigned, Buffer.alloc(2), IMAGE)
  assert.deepEqual(afterReply('SyncGroup', { assignment }).sort(), both.toSorted())
  for (const reply of [{}, { assignment: Buffer.from('?') }]) assert.deepEqual(afterReply('SyncGroup', reply), [])

  const topicPartitions = [ORDERS.id, 'id-deleted', LOGS.id].map((topicId) => ({ topicId }))
  assert.deepEqual(afterReply('ConsumerGroupHeartbeat', { assignment: { topicPartitions } }), both)
  assert.deepEqual(afterReply('ConsumerGroupHeartbeat', { assignment: { topicPartitions } }, BROKER), [])
  assert.deepEqual(afterReply('ConsumerGroupHeartbeat', { assignment: null }), [])
})

test('every error of Produce is recorded for its topic', () => {
  const rejected = { 'eu-1-orders-12': 'NOT_ENOUGH_REPLICAS_AFTER_APPEND' }
  assert.deepEqual(afterRejections('Produce', rejected), ['Produce NOT_ENOUGH_REPLICAS_AFTER_APPEND eu-1-orders'])
  assert.deepEqual(afterRejections('Produce', rejected, { from: BROKER }), [])
})

test('of other APIs only denials are recorded, each for the topic that was denied', () => {
  const DENIED = 'TOPIC_AUTHORIZATION_FAILED'
  const denials = [{ type: 'group', name: 'g' }, ...['first', 'a', 'a-1', 'b'].map((name) => ({ type: 'topic', name }))]
  const rejected = { 'a-1': DENIED, 'b-0': DENIED, g: DENIED, '': 'GROUP_AUTHORIZATION_FAILED', c: 'INVALID_REQUEST' }
  assert.deepEqual(afterRejections('Metadata', rejected, { denials }), [
    `Metadata ${DENIED} a-1`,
    `Metadata ${DENIED} b`,
    `Metadata ${DENIED} first`,
    'Metadata GROUP_AUTHORIZATION_FAILED ',
  ])
  assert.deepEqual(afterRejections('Metadata', { a: DENIED }), [`Metadata ${DENIED} `])
  assert.deepEqual(afterRejections('Metadata', rejected, { denials, from: BROKER }), [])
})
