/** The stored form of events. Users' tools parse it, so every field is part of the format. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VERSION } from '@ottla/base'
import { type Action, type Actor, type AuditEvent, encodeEvent, type Occurrence, outcomeOf } from './events.ts'

const RUN = { id: 'run', brokerId: 1 }
const PRODUCT = { name: 'Ottla', vendor_name: 'Ottla', version: VERSION }
const ANN: Actor = { principal: 'User:ann', address: '10.0.0.7', port: 4000, clientId: 'app', listener: 'CLIENT' }
const UNKNOWN: Actor = {
  principal: 'User:ann',
  groups: ['Group:a'],
  address: 'local',
  port: 0,
  clientId: '',
  listener: '',
}
const ACTION: Action = {
  operation: 'Op',
  activity: 'create',
  resource: { type: 'topic', name: 't' },
  status: 'success',
}

function encoded(what: Occurrence, more: Partial<AuditEvent> = {}) {
  return JSON.parse(`${encodeEvent({ what, timeMs: 9, ...more }, { clusterId: 'c', run: RUN, sequence: 4 })}`)
}

const gapOf = (code: 'EVENTS_LOST' | 'EVENTS_MAY_BE_LOST' | 'EVENTS_NOT_ITEMIZED'): Occurrence => ({
  kind: 'gap',
  gap: { code, message: 'why', run: { id: 'other', brokerId: 2 } },
})

test('a change has exactly these fields', () => {
  assert.deepEqual(encoded({ kind: 'action', actor: ANN, action: ACTION }), {
    time: 9,
    count: 1,
    category_uid: 6,
    class_uid: 6003,
    class_name: 'API Activity',
    type_uid: 600301,
    activity_id: 1,
    activity_name: 'Create',
    status_id: 1,
    status: 'Success',
    severity_id: 1,
    api: { operation: 'Op', service: { name: 'kafka' } },
    resources: [{ type: 'topic', name: 't' }],
    actor: { user: { name: 'User:ann' }, app_name: 'app' },
    src_endpoint: { ip: '10.0.0.7', port: 4000 },
    dst_endpoint: { name: 'broker-1', svc_name: 'CLIENT' },
    metadata: {
      uid: 'run:4',
      correlation_uid: 'run',
      sequence: 4,
      tenant_uid: 'c',
      log_provider: 'broker-1',
      product: PRODUCT,
      version: '1.3.0',
    },
  })
})

test('what is unknown is left out, and an address that OCSF would reject is a name', () => {
  const { actor, src_endpoint, dst_endpoint } = encoded({ kind: 'action', actor: UNKNOWN, action: ACTION })
  assert.deepEqual(actor, { user: { name: 'User:ann', groups: [{ name: 'Group:a' }] } })
  assert.deepEqual([src_endpoint, dst_endpoint], [{ name: 'local' }, { name: 'broker-1' }])
  const address = '0000:0000:0000:0000:0000:ffff:192.168.100.200'
  assert.equal(encoded({ kind: 'action', actor: { ...ANN, address }, action: ACTION }).src_endpoint.name, address)
  const gap = encoded(gapOf('EVENTS_MAY_BE_LOST'), { count: null, sinceMs: 3 })
  assert.deepEqual([gap.count, gap.start_time, gap.end_time], [undefined, 3, 9])
  assert.deepEqual([gap.message, gap.unmapped], ['why', { broker: 2, run: 'other' }])
})

test("a user has a person's name, unless it repeats the principal", () => {
  const userOf = (fullName: string) =>
    encoded({ kind: 'action', actor: { ...ANN, fullName }, action: ACTION }).actor.user
  assert.deepEqual(['Ann Lee', 'ann'].map(userOf), [{ name: 'User:ann', full_name: 'Ann Lee' }, { name: 'User:ann' }])
})

test('the route of an HTTP request is a second resource', () => {
  const { resources } = encoded({ kind: 'action', actor: ANN, action: { ...ACTION, route: '/topics/t' } })
  assert.deepEqual(resources, [ACTION.resource, { type: 'route', name: '/topics/t' }])
})

test('an authentication has its mechanism and service, and only a failed one has a reason', () => {
  const login = (failure: string | null) => encoded({ kind: 'login', actor: ANN, login: { mechanism: 'TLS', failure } })
  const expected = { auth_protocol_id: 99, auth_protocol: 'TLS', service: { name: 'kafka' }, status_detail: 'wrong' }
  assert.partialDeepStrictEqual(login('wrong'), expected)
  assert.equal('status_detail' in login(null), false)
})

test('each kind of event has its class, activity, status and severity', () => {
  const action = (more: Partial<Action>): Occurrence => ({ kind: 'action', actor: ANN, action: { ...ACTION, ...more } })
  const rows: [Occurrence, string][] = [
    [action({ activity: 'update', status: 'unknown' }), '600303 API Activity Update 0 Unknown 2'],
    [action({ activity: 'read' }), '600302 API Activity Read 1 Success 1'],
    [action({ activity: 'write' }), '600399 API Activity Write 1 Success 1'],
    [action({ activity: 'delete' }), '600304 API Activity Delete 1 Success 1'],
    [action({ activity: 'denied', status: 'failure' }), '600399 API Activity Denied 2 Failure 2'],
    [
      { kind: 'login', actor: ANN, login: { mechanism: 'TLS', failure: 'a' } },
      '300201 Authentication Logon 2 Failure 2',
    ],
    [{ kind: 'start' }, '600203 Application Lifecycle Start 1 Success 1'],
    [{ kind: 'stop' }, '600204 Application Lifecycle Stop 1 Success 1'],
    [gapOf('EVENTS_LOST'), '99 Base Event Gap 2 Failure 4'],
    [gapOf('EVENTS_MAY_BE_LOST'), '99 Base Event Gap 0 Unknown 4'],
    [gapOf('EVENTS_NOT_ITEMIZED'), '99 Base Event Gap 2 Failure 3'],
  ]
  for (const [what, expected] of rows) {
    const { type_uid, class_name, activity_name, status_id, status, severity_id } = encoded(what)
    assert.equal([type_uid, class_name, activity_name, status_id, status, severity_id].join(' '), expected)
  }
})

test('an error after which the change may have been made is not recorded as a failure', () => {
  for (const code of [
    'REQUEST_TIMED_OUT',
    'UNKNOWN_SERVER_ERROR',
    'NOT_COORDINATOR',
    'COORDINATOR_NOT_AVAILABLE',
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
    'KAFKA_STORAGE_ERROR',
  ])
    assert.deepEqual(outcomeOf(code), { status: 'unknown', code })
  assert.deepEqual(outcomeOf('INVALID_CONFIG'), { status: 'failure', code: 'INVALID_CONFIG' })
  assert.deepEqual([null, 'NONE'].map(outcomeOf), [{ status: 'success' }, { status: 'success' }])
})
