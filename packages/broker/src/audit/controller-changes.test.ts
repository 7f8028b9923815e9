import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { type ControllerMethod, clientOf, invokeCall } from '../cluster/commands/forwarded-call.ts'
import { auditedController, HIDDEN, shownValue } from './controller-changes.ts'
import type { Action, Actor } from './events.ts'

const IMAGE = {
  topicsById: new Map([['id', { name: 't' }]]),
  tokens: new Map([['id', { owner: 'User:ann' }]]),
} as unknown as MetadataImage
const INVALID = new ProtocolError('INVALID_REQUEST')

/**
 * Returns the recorded actions, each as a line and the data of its resource. A `result` that is no outcome is thrown.
 */
async function recorded(method: ControllerMethod, args: unknown[], result: unknown): Promise<unknown[][]> {
  const actions: Action[] = []
  const client = clientOf(async () => (result instanceof TypeError ? Promise.reject(result) : result))
  const trail = { begin: () => (done: Iterable<Action>) => void actions.push(...done) }
  const audited = auditedController(client, { trail, image: () => IMAGE, actor: {} as Actor })
  assert.equal(await invokeCall(audited, { method, args }).catch((error) => error), result)
  return actions.map(({ operation, activity, resource: { type, name, uid }, code, status, resource: { data } }) => [
    [operation, activity, type, name, uid, code ?? status].filter(Boolean).join(' '),
    ...(data === undefined ? [] : [data]),
  ])
}

const TOPIC = { name: 't', partitionCount: -1, replicationFactor: -1, configs: [{ name: 'retention.ms', value: '1' }] }
const RULE = { principal: 'User:ann', host: '*', operation: 'read', permission: 'allow' }
const ACL = { ...RULE, resourceType: 'topic', resourceName: 't', patternType: 'literal' }
const ACL_DATA = { ...RULE, pattern_type: 'literal' }
const TOKEN = { owner: 'User:ann', renewers: ['User:bob'] }
const SET = { key: 'max.connections', operation: 'set', value: '1' }
const AT = [0, 1, 2].map((index) => ({ topic: 't', index, replicas: [index] }))
const moves = (...indexes: number[]) => ({ partitions: indexes.map((i) => ({ partition: i, replicas: [i] })) })
const elections = (...indexes: number[]) => ({
  election: 'unclean',
  partitions: indexes.map((i) => ({ partition: i })),
})

const ROWS: [method: ControllerMethod, given: unknown, result: unknown, ...expected: unknown[][]][] = [
  [
    'createTopics',
    [TOPIC, TOPIC],
    [{ id: 'id', partitionCount: 2, replicationFactor: 3 }, INVALID],
    ['CreateTopics create topic t id success', { partitions: 2, replication_factor: 3, configs: TOPIC.configs }],
    ['CreateTopics create topic t INVALID_REQUEST', { partitions: -1, replication_factor: -1, configs: TOPIC.configs }],
  ],
  [
    'deleteTopics',
    ['id', 'gone'],
    [null, INVALID],
    ['DeleteTopics delete topic t id success'],
    ['DeleteTopics delete topic gone gone INVALID_REQUEST'],
  ],
  ['deleteTopics', ['id'], new TypeError('a bug'), ['DeleteTopics delete topic t id UNKNOWN_SERVER_ERROR']],
  [
    'createPartitions',
    [{ name: 't', count: 4 }],
    [null],
    ['CreatePartitions update topic t success', { partitions: 4 }],
  ],
  [
    'createPartitions',
    [{ name: 't' }, { name: 7 }],
    [null, null],
    ['createPartitions update cluster kafka-cluster unknown'],
  ],
  ['createPartitions', [null], [INVALID], ['createPartitions update cluster kafka-cluster unknown']],
  [
    'alterConfigs',
    [
      { type: 'broker', name: '', complete: false, changes: [SET] },
      { type: 'group', name: 'g', complete: true, changes: [] },
    ],
    [null, null],
    [
      'IncrementalAlterConfigs update broker <default> success',
      { configs: [{ name: SET.key, operation: 'set', value: '1' }] },
    ],
    ['AlterConfigs update group g success', { configs: [] }],
  ],
  ['createAcls', [ACL], [null], ['CreateAcls create acl topic:t success', ACL_DATA]],
  ['deleteAcls', [{ ...ACL, resourceName: null }], [[ACL], []], ['DeleteAcls delete acl topic:t success', ACL_DATA]],
  [
    'deleteAcls',
    [{ ...ACL, resourceName: null }],
    INVALID,
    ['DeleteAcls delete acl topic:<any> INVALID_REQUEST', ACL_DATA],
  ],
  [
    'alterScramUsers',
    [{ salt: 'secret' }, null].map((credential) => ({ user: 'ann', mechanism: 'M', credential })),
    [null, null],
    ['AlterUserScramCredentials update user ann success', { mechanism: 'M' }],
    ['AlterUserScramCredentials delete user ann success', { mechanism: 'M' }],
  ],
  [
    'createToken',
    TOKEN,
    { id: 'id', expiryMs: 5 },
    ['CreateDelegationToken create delegation-token User:ann id success', { renewers: TOKEN.renewers, expiry_ms: 5 }],
  ],
  [
    'createToken',
    TOKEN,
    INVALID,
    ['CreateDelegationToken create delegation-token User:ann INVALID_REQUEST', { renewers: TOKEN.renewers }],
  ],
  [
    'alterToken',
    { id: 'id', action: 'renew' },
    5,
    ['RenewDelegationToken update delegation-token User:ann id success', { expiry_ms: 5 }],
  ],
  [
    'alterToken',
    { id: 'gone', action: 'expire' },
    INVALID,
    ['ExpireDelegationToken update delegation-token gone gone INVALID_REQUEST', {}],
  ],
  [
    'alterQuotas',
    [
      {
        entity: [
          { type: 'user', name: 'ann' },
          { type: 'client-id', name: null },
        ],
        changes: ['rate'],
      },
    ],
    [null],
    ['AlterClientQuotas update quota user=ann,client-id=<default> success', { quotas: ['rate'] }],
  ],
  ['updateFeatures', [{ name: 'f', level: 6 }], null, ['UpdateFeatures update feature f success', { level: 6 }]],
  [
    'electLeaders',
    { election: 'unclean', partitions: null },
    [null, 'ELECTION_NOT_NEEDED', null].map((error, i) => ({ ...AT[i], error })),
    ['ElectLeaders update topic t success', elections(0, 2)],
  ],
  [
    'electLeaders',
    { election: 'unclean', partitions: AT },
    INVALID,
    ['ElectLeaders update topic t INVALID_REQUEST', elections(0, 1, 2)],
  ],
  [
    'electLeaders',
    { election: 'unclean', partitions: null },
    INVALID,
    ['ElectLeaders update cluster kafka-cluster INVALID_REQUEST', { election: 'unclean' }],
  ],
  [
    'alterReassignments',
    { partitions: AT },
    [
      { ...AT[1], error: { name: 'INVALID_REPLICA_ASSIGNMENT' } },
      { ...AT[2], error: null },
    ],
    ['AlterPartitionReassignments update topic t success', moves(0, 2)],
    ['AlterPartitionReassignments update topic t INVALID_REPLICA_ASSIGNMENT', moves(1)],
  ],
  [
    'alterReassignments',
    { partitions: AT },
    INVALID,
    ['AlterPartitionReassignments update topic t INVALID_REQUEST', moves(0, 1, 2)],
  ],
  ['unregisterBroker', 3, null, ['UnregisterBroker delete broker 3 success']],
  ['listReassignments', null, []],
]

for (const [method, given, result, ...expected] of ROWS) {
  test(`${method} is recorded as ${expected.map(([line]) => line).join(', and ') || 'nothing'}`, async () => {
    assert.deepEqual(await recorded(method, [given], result), expected)
  })
}

test('a command that is only validated is not recorded', async () => {
  assert.deepEqual(await recorded('createTopics', [[TOPIC], { validateOnly: true }], [INVALID]), [])
})

for (const [type, name, value, shown] of [
  ['topic', 'retention.ms', '1', '1'],
  ['topic', 'mistyped', 'a', HIDDEN],
  ['topic', 'mistyped', null, null],
  ['group', 'consumer.session.timeout.ms', '1', '1'],
  ['client-metrics', 'interval.ms', '1', '1'],
  ['link', 'bootstrap.servers', 'a:1', 'a:1'],
  ['link', 'sasl.jaas.config', 'a', HIDDEN],
  ['broker', 'listener.name.a.ssl.key.password', 'a', HIDDEN],
] as const) {
  test(`the ${type} setting ${name}=${value} is shown as ${shown}`, () => {
    assert.equal(shownValue(type, { name, value }), shown)
  })
}
