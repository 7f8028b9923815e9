/** Tests that each change affects exactly what it names, and reports an outcome for each item. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { ConnectionClosedError } from '../errors.ts'
import { aclOf, offsetsOf, onTwoBrokers, reasonOf } from '../testing/two-brokers.ts'
import {
  abortTransaction,
  alterGroupOffsets,
  alterPartitionReassignments,
  alterQuotas,
  createAcls,
  createPartitions,
  createTopics,
  deleteAcls,
  deleteGroupOffsets,
  deleteGroups,
  deleteRecords,
  deleteTopics,
  deleteUserCredential,
  describeConfigs,
  describeGroups,
  describeLogDirs,
  describeStrays,
  describeTopics,
  electLeaders,
  incrementalAlterConfigs,
  listAcls,
  listGroupOffsets,
  listPartitionReassignments,
  listQuotas,
  listUserCredentials,
  removeMembers,
  removeStrays,
  resetGroupOffsets,
  setUserCredential,
  unregisterBroker,
  updateFeatures,
} from './index.ts'

const reasons = (outcomes: readonly { error: Error | null }[]) =>
  outcomes
    .map(({ error }) => reasonOf(error))
    .sort()
    .join(' ')
const at = (topic: string, partition: number) => ({ topic, partition })

test(
  'deleteRecords reaches every leader, topic and partition, and names those that it cannot',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    await createTopics(fixture.client, [{ name: 'c', assignments: [[1], [1]] }])
    const remove = async (text: string) => {
      const deletions = offsetsOf(text).map(({ offset, ...one }) => ({
        ...one,
        beforeOffset: Number.isNaN(offset) ? ('end' as const) : offset,
      }))
      const outcomes = await deleteRecords(fixture.client, deletions)
      return outcomes.map((one) => `${one.topic}${one.partition}=${one.logStartOffset} ${reasonOf(one.error)}`).sort()
    }
    assert.deepEqual(await remove('a0=0 a1=end b0=2 b1=5 c0=0 c1=0 c2=0'), [
      'a0=0 done',
      'a1=4 done',
      'b0=2 done',
      'b1=-1 OFFSET_OUT_OF_RANGE',
      'c0=0 done',
      'c1=0 done',
      'c2=-1 UNKNOWN_TOPIC_OR_PARTITION',
    ])
    assert.deepEqual([await fixture.starts('a'), await fixture.starts('b')], ['0 4', '2 0'])
    await assert.rejects(remove('d0=0'), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
    await fixture.stopSecond()
    assert.deepEqual(await remove('b1=3 b0=3'), ['b0=3 done', 'b1=-1 LEADER_NOT_AVAILABLE'])
  }),
)

test(
  'offsets change by partition, but those of a share group are deleted only by whole topics',
  onTwoBrokers(async (fixture) => {
    const { client } = fixture
    await fixture.fill('a', 'b', 'c')
    const offsets = offsetsOf('a0=0 a1=2 b0=3 b1=4 c0=1')
    const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
    await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'configured' }, changes }])
    const groups = ['g', 'share', 'configured']
    for (const group of groups) await alterGroupOffsets(client, group, { offsets, share: group === 'share' })
    assert.deepEqual(
      (await describeGroups(client, groups)).map(({ type }) => type),
      ['classic', 'share', 'share'],
    )
    await fixture.deny('read topic c')
    const denied = 'TOPIC_AUTHORIZATION_FAILED'
    const partitions = [at('a', 1), at('b', 0), at('b', 1), at('c', 0)]
    for (const [group, outcomes, left] of [
      ['g', `${denied} done done done`, 'a0=0 c0=1'],
      ['share', `INVALID_REQUEST ${denied} done done`, 'a0=0 a1=2 c0=1'],
    ] as const) {
      assert.equal(
        reasons(await resetGroupOffsets(client, group, { topics: ['b', 'c'], to: 'end' })),
        `${denied} ${denied} done done`,
      )
      assert.equal(reasons(await deleteGroupOffsets(client, group, { partitions })), outcomes)
      assert.equal(await fixture.committed(group), left)
      await fixture.deny(`delete group ${group}`)
      await assert.rejects(deleteGroupOffsets(client, group, { partitions }), { error: 'GROUP_AUTHORIZATION_FAILED' })
    }
    await assert.rejects(alterGroupOffsets(client, 'g', { offsets, share: true }), { error: 'GROUP_ID_NOT_FOUND' })
    await assert.rejects(resetGroupOffsets(client, 'g', { topics: ['a', 'typo'], to: 'end' }), /"typo"/)
    await deleteRecords(client, [{ ...at('a', 0), beforeOffset: 3 }])
    assert.deepEqual(
      (await listGroupOffsets(client, 'g')).map(({ lag }) => lag),
      [1, 3],
    )
  }),
)

test(
  'each field of an ACL filter narrows a deletion',
  onTwoBrokers(async ({ client }) => {
    const acl = aclOf('ann allow read topic a')
    await createAcls(client, [acl])
    for (const query of [
      { principal: 'User:bob' },
      { permission: 'deny' },
      { operation: 'write' },
      { resourceType: 'group' },
      { resourceName: 'b' },
      { patternType: 'prefixed' },
      { host: '10.0.0.1' },
    ] as const) {
      await createAcls(client, [{ ...acl, ...query }])
      assert.deepEqual(await deleteAcls(client, [query, query]), [{ ...acl, ...query }])
    }
    assert.deepEqual(await deleteAcls(client, [{ resourceName: '' }, { principal: '' }]), [])
    assert.deepEqual(await listAcls(client), [acl])
  }),
)

test(
  'a validation changes nothing, and a removal takes only the named setting, quota or credential',
  onTwoBrokers(async (fixture) => {
    const { client } = fixture
    await createTopics(client, [{ name: 'a', configs: { 'retention.ms': '5', 'retention.bytes': '7' } }])
    const resource = { type: 'topic', name: 'a' } as const
    for (const [validateOnly, state] of [
      [true, 'a; 1; 7,5'],
      [false, 'a b; 2; 7'],
    ] as const) {
      await createTopics(client, [{ name: 'b' }], { validateOnly })
      await createPartitions(client, [{ name: 'a', total: 2 }], { validateOnly })
      await incrementalAlterConfigs(
        client,
        [{ resource, changes: [{ name: 'retention.ms', operation: 'delete', value: null }] }],
        { validateOnly },
      )
      const own = (await describeConfigs(client, [resource]))[0]!.entries.filter(({ source }) => source === 'topic')
      const { partitions } = (await describeTopics(client, ['a']))[0]!
      assert.equal([await fixture.topics(), partitions.length, own.map(({ value }) => value)].join('; '), state)
    }
    const values = { producer_byte_rate: 1e6, consumer_byte_rate: 2e6 }
    await alterQuotas(
      client,
      [null, 'ann'].map((user) => ({ entity: { user }, values })),
    )
    await alterQuotas(client, [{ entity: { user: null }, values: { producer_byte_rate: null } }])
    for (const [user, count] of [
      [null, 1],
      ['ann', 2],
    ] as const)
      assert.deepEqual(
        (await listQuotas(client, { user })).map((one) => one.values.size),
        [count],
      )
    const credential = { user: 'ann', mechanism: 'SCRAM-SHA-512' } as const
    for (const one of [credential, { user: 'ann' }]) await setUserCredential(client, { ...one, password: 'x' })
    fixture.faults.loseResponse(AlterUserScramCredentials)
    await deleteUserCredential(client, credential)
    await assert.rejects(deleteUserCredential(client, credential), { error: 'RESOURCE_NOT_FOUND' })
    assert.equal(await fixture.users(), 'ann:256')
  }),
)

test(
  'no denied operation looks like a success, or like an empty list',
  onTwoBrokers(async (fixture) => {
    const { client } = fixture
    await fixture.fill('a')
    await fixture.deny('all group g')
    await fixture.deny('all cluster')
    const operations: (() => Promise<unknown>)[] = [
      () => listAcls(client),
      () => deleteAcls(client, [{}]),
      () => createAcls(client, [aclOf('ann allow read topic a')]),
      () => listUserCredentials(client),
      () => setUserCredential(client, { user: 'ann', password: 'x' }),
      () => listQuotas(client),
      () => alterQuotas(client, [{ entity: { user: 'ann' }, values: { producer_byte_rate: 1 } }]),
      () => incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes: [] }]),
      () => describeStrays(client, { nodeId: 2 }),
      () => removeStrays(client, [{ logDir: '/none', name: 'a-0' }], { nodeId: 2 }),
      () => describeLogDirs(client),
      () => unregisterBroker(client, 2),
      () => electLeaders(client, 'unclean'),
      () => updateFeatures(client, [{ name: 'x', level: 1 }]),
      () => listPartitionReassignments(client),
      () => alterPartitionReassignments(client, [{ ...at('a', 0), replicas: null }]),
      () => abortTransaction(client, { ...at('a', 0), producerId: 1, producerEpoch: 0, coordinatorEpoch: 0 }),
      () => deleteGroups(client, ['g']),
      () => removeMembers(client, 'g', { members: [{ memberId: 'm' }] }),
    ]
    for (const operation of operations)
      assert.match(JSON.stringify((await operation().catch(reasonOf)) ?? null), /AUTHORIZATION_FAILED/, `${operation}`)
  }),
)

test(
  'after a lost response, topics count as deleted only if all of them are gone',
  onTwoBrokers(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'a' }, { name: 'b', configs: { 'deletion.protection': 'true' } }])
    fixture.faults.loseResponse(DeleteTopics, () => fixture.deny('describe topic b'))
    await assert.rejects(deleteTopics(fixture.client, ['a', 'b']), ConnectionClosedError)
  }),
)

test(
  'an election has the requested type and partitions, and a cancellation needs a move',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    const partitions = [at('a', 0), at('a', 1)]
    assert.equal(
      reasons(await alterPartitionReassignments(fixture.client, [{ ...at('a', 0), replicas: null }])),
      'NO_REASSIGNMENT_IN_PROGRESS',
    )
    await fixture.stopSecond()
    assert.equal(
      reasons(await electLeaders(fixture.client, 'preferred', { partitions })),
      'ELECTION_NOT_NEEDED PREFERRED_LEADER_NOT_AVAILABLE',
    )
    assert.equal(
      reasons(await electLeaders(fixture.client, 'unclean', { partitions })),
      'ELECTION_NOT_NEEDED ELIGIBLE_LEADERS_NOT_AVAILABLE',
    )
    assert.equal(reasons(await electLeaders(fixture.client, 'unclean', { partitions: [] })), '')
  }),
)
