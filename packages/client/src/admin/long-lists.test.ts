/** Tests that each operation takes a list that is too long for one request, and reports each item. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { ConnectionClosedError } from '../errors.ts'
import { aclOf, onTwoBrokers, reasonOf } from '../testing/two-brokers.ts'
import { AdminError } from './admin-error.ts'
import * as admin from './index.ts'

/** More than a request may have that the broker does not split. */
const MANY = 4500
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i))

function tally(outcomes: readonly { readonly error: Error | null }[]): string {
  const groups = Map.groupBy(outcomes, ({ error }) => reasonOf(error))
  return Array.from(groups, ([reason, { length }]) => `${length} ${reason}`)
    .sort()
    .join(', ')
}

test(
  'each item of a long list has an outcome, with any limit on the size of a request',
  onTwoBrokers(
    async ({ client, fill }) => {
      await fill('a')
      const names = ['a', ...times(MANY, (i) => `missing-${i}`)]
      const partitions = names.map((topic) => ({ topic, partition: 0 }))
      const oneExists = `1 done, ${MANY} UNKNOWN_TOPIC_OR_PARTITION`
      const offsets = partitions.map((one) => ({ ...one, offset: 1 }))
      assert.equal(tally(await admin.alterGroupOffsets(client, 'g', { offsets })), oneExists)
      assert.equal(tally(await admin.deleteGroupOffsets(client, 'g', { partitions })), oneExists)
      assert.equal(tally(await admin.describeTopics(client, names)), oneExists)
      assert.equal(tally(await admin.describeProducers(client, partitions, { nodeId: 1 })), oneExists)
      const resources = names.map((name) => ({ type: 'topic', name }) as const)
      const configs = await admin.describeConfigs(client, resources)
      assert.deepEqual([tally(configs), configs.map(({ resource }) => resource)], [oneExists, resources])
      const moves = partitions.map((one) => ({ ...one, replicas: [1] }))
      assert.equal(tally(await admin.alterPartitionReassignments(client, moves)), oneExists)
      assert.deepEqual(await admin.listPartitionReassignments(client, { partitions }), [])
      assert.equal((await admin.electLeaders(client, 'preferred', { partitions })).length, MANY + 1)
      assert.deepEqual([...(await admin.endOffsets(client, partitions)).values()], [4])
      const topics = [...names, 'a'].map((topic, i) => ({ topic, partitions: [i === 0 ? 0 : 1] }))
      const directories = await admin.describeLogDirs(client, { topics })
      assert.deepEqual(
        directories.map(({ nodeId, replicas }) => `${nodeId}: ${replicas.map(({ partition }) => partition)}`),
        ['1: 0', '2: 1'],
      )
      assert.deepEqual(await admin.listTransactions(client, { producerIds: times(MANY, (i) => i) }), [])
      await admin.removeStrays(
        client,
        names.map((name) => ({ logDir: '/none', name })),
        { nodeId: 1 },
      )
      const quotas = times(1100, (i) => ({ entity: { user: `u${i}` }, values: { producer_byte_rate: i } }))
      const errors = await admin.alterQuotas(client, quotas)
      assert.deepEqual([errors.length, errors.findLastIndex((error) => error !== null)], [1100, 0])
      const totals = names.map((name) => ({ name, total: 3 }))
      assert.equal(tally(await admin.createPartitions(client, totals)), oneExists)
      assert.equal(tally(await admin.deleteTopics(client, names)), oneExists)
    },
    { 'socket.request.max.bytes': '10000' },
  ),
)

test(
  'a denied group hides no outcome of the others, and more groups than a connection queues can be deleted',
  onTwoBrokers(async ({ client, fill, commit, deny }) => {
    await fill('a')
    for (const group of ['denied', 'g']) await commit(group, 'a0=1')
    await deny('all group denied')
    const described = await admin.describeGroups(client, ['denied', 'g'])
    assert.deepEqual(
      described.map(({ state, error }) => `${state} ${reasonOf(error)}`),
      ['Unknown GROUP_AUTHORIZATION_FAILED', 'Empty done'],
    )
    const groups = ['denied', ...times(10_200, (i) => `g${i}`), 'g']
    const outcomes = await admin.deleteGroups(client, groups)
    assert.deepEqual(
      outcomes.map(({ name }) => name),
      groups,
    )
    assert.equal(tally(outcomes), '1 GROUP_AUTHORIZATION_FAILED, 1 done, 10200 GROUP_ID_NOT_FOUND')
  }),
)

test(
  'topics with more partitions than one request may create are valid, and a failure midway names what exists',
  onTwoBrokers(async ({ client, faults, topics }) => {
    const large = ['a', 'b'].map((name) => ({ name, partitions: 6000 }))
    assert.equal(tally(await admin.createTopics(client, large, { validateOnly: true })), '2 done')
    faults.before(CreateTopics, async () =>
      faults.on(CreateTopics, () => Promise.reject(new ConnectionClosedError('lost'))),
    )
    const outcomes = await admin.createTopics(
      client,
      times(201, (i) => ({ name: `t${i}` })),
      { timeoutMs: 1000 },
    )
    assert.equal(tally(outcomes), '1 OPERATION_NOT_ATTEMPTED, 100 REQUEST_TIMED_OUT, 100 done')
    const created = outcomes.filter(({ error }) => error === null).map(({ name }) => name)
    assert.equal(await topics(), created.sort().join(' '))
  }),
)

test(
  'a filter deletes more ACLs than one request may, the permission to do so last, and a failure names the deleted ones',
  onTwoBrokers(async ({ client, faults }) => {
    const first = ['ANONYMOUS allow all cluster', 'bob allow all cluster', 'ANONYMOUS deny read topic x']
    const acls = [...first, ...times(11_200, (i) => `ANONYMOUS allow read topic t${i}`)].map(aclOf)
    assert.equal(tally(await admin.createAcls(client, acls)), '11203 done')
    const own = { principal: 'User:ANONYMOUS' }
    faults.before(DeleteAcls, async () => faults.before(DeleteAcls, async () => faults.reject(DeleteAcls)))
    const error = await admin.deleteAcls(client, [own]).catch((failure: unknown) => failure)
    assert.ok(error instanceof AdminError, String(error))
    const deleted = error.outcomes.flatMap(({ acl, error: failure }) => (failure === null ? [acl] : []))
    assert.deepEqual(deleted, acls.slice(3, 1003))
    faults.clear()
    const rest = await admin.deleteAcls(client, [own])
    assert.deepEqual([rest.length, rest.slice(-2)], [10_202, [acls[2], acls[0]]])
  }),
)
