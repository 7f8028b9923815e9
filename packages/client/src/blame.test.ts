import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { blameOf, isUnrecoverable } from './blame.ts'
import * as errors from './errors.ts'

test('only errors that a record or a job causes are classified as record errors', () => {
  const ofRecord = Object.entries(errors).filter(([, Class]) => blameOf(Reflect.construct(Class, ['why'])) === 'record')
  assert.deepEqual(
    ofRecord.map(([name]) => name),
    ['JobFailedError', 'RecordTooLargeError', 'UnrecoverableError'],
  )
})

test('classifies broker errors as record, transient or environment errors by their error code', () => {
  const names = [
    'MESSAGE_TOO_LARGE',
    'ILLEGAL_GENERATION',
    'NOT_ENOUGH_REPLICAS',
    'TOPIC_AUTHORIZATION_FAILED',
  ] as const
  assert.deepEqual(
    names.map((name) => blameOf(new ProtocolError(name))),
    ['record', 'transient', 'transient', 'environment'],
  )
})

test('classifies invalid admin requests as record errors, so that they are not retried indefinitely', () => {
  for (const name of ['TOPIC_ALREADY_EXISTS', 'INVALID_CONFIG', 'INVALID_PARTITIONS', 'NON_EMPTY_GROUP'] as const)
    assert.equal(blameOf(new ProtocolError(name)), 'record')
})

test('an unclassified application error inherits the classification of its cause', () => {
  const cause = new errors.ProducerFencedError('fenced')
  assert.equal(blameOf(new Error('cannot bill', { cause: new AggregateError([cause]) })), 'fatal')
  assert.equal(blameOf(Object.assign(new Error('cannot bill', { cause }), { blame: 'transient' })), 'transient')
  const cycle = new Error('cycle')
  cycle.cause = cycle
  for (const other of [cycle, null, 'text', { blame: 'the weather' }]) assert.equal(blameOf(other), 'record')
})

test('classifies a delivery timeout as an environment error if the topic does not exist', () => {
  const blameWith = (cause: Error) => blameOf(new errors.DeliveryTimeoutError('late', { cause }))
  assert.equal(blameWith(new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION')), 'environment')
  assert.equal(blameWith(new ProtocolError('NOT_LEADER_OR_FOLLOWER')), 'transient')
})

test('only an UnrecoverableError ends the attempts, also that of another package', () => {
  class Renamed extends errors.UnrecoverableError {
    override readonly name = 'Renamed' as never
  }
  const name = 'UnrecoverableError'
  const thrown = [new Renamed('why'), Object.assign(new Error('why'), { name }), new Error(name), { name }, null]
  assert.deepEqual(thrown.map(isUnrecoverable), [true, true, false, false, false])
})
