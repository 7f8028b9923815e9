/** Tests that a view is unknown or marked where it lacks a part. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets, createTopics, listTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { groupStats, isHealthKnown, judgeGroups } from '../groups/describe-groups.ts'
import { groupsOfTopic } from '../groups/groups-of-topic.ts'
import { startCluster } from '../testing/cluster-fixture.ts'
import { logDirectories } from './log-directories.ts'
import { hasHiddenTopics, mayOmitCoordinators } from './omissions.ts'
import { topicStats } from './topic-stats.ts'

/** Each broker has the only replica of one partition. The first two have two records. */
async function filled(stack: AsyncDisposableStack) {
  const settings = { 'offsets.topic.replication.factor': '1', 'offsets.topic.num.partitions': '3' }
  const cluster = await startCluster(stack, ['a', 'b', 'c'], settings)
  const { time, client, stop } = cluster
  await time.until(createTopics(client, [{ name: 'orders', assignments: [[1], [2], [3]] }]))
  const producer = new Producer(client)
  for (const partition of [0, 0, 1, 1]) await time.until(producer.send('orders', { partition, value: 'x' }))
  await stop(producer)
  const commit = (group: string, offsets: readonly number[]) => {
    const rows = offsets.map((offset, partition) => ({ topic: 'orders', partition, offset }))
    return time.until(alterGroupOffsets(client, group, { offsets: rows }))
  }
  return { ...cluster, commit }
}

test('the health of a group without members is unknown while a partition has records but no commit', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, commit, ...access } = await filled(stack)
  await commit('part', [2])
  await commit('whole', [2, 2])
  const names = ['part', 'whole']
  const stats = await time.until(groupStats(access, names))
  assert.deepEqual(
    stats.map(({ lag, verdict, unknownPartitions }) => [lag, verdict, unknownPartitions]),
    [
      [0, 'fine', 1],
      [0, 'fine', undefined],
    ],
  )
  assert.deepEqual(stats.map(isHealthKnown), [false, true])
  assert.deepEqual(await time.until(groupsOfTopic(access, 'orders')), [
    { name: 'part', lag: 0, unknownPartitions: 1 },
    { name: 'whole', lag: 0 },
  ])
  for (const { lagSeconds, verdict } of await time.until(judgeGroups(access, names)))
    assert.deepEqual([lagSeconds, verdict], [0, 'fine'])
})

test('the overview keeps a group whose lag is only a lower bound', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, commit, ...access } = await filled(stack)
  await commit('part', [1])
  const { furthest, unjudged } = await time.until(access.memory.groups.laggingGroups(access))
  const shown = [...furthest, ...(unjudged?.furthest ?? [])]
  assert.deepEqual(
    shown.map(({ lag, unknownPartitions }) => [lag, unknownPartitions]),
    [[1, 1]],
  )
})

test('the overview counts and lists a group that is fine where it has committed', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, commit, ...access } = await filled(stack)
  await commit('part', [2])
  await commit('whole', [2, 2])
  const { total, counted, incomplete, behind, furthest } = await time.until(access.memory.groups.laggingGroups(access))
  assert.deepEqual([total, counted, incomplete, behind], [2, 2, 1, 0])
  assert.deepEqual(furthest.map(({ name, unknownPartitions }) => [name, unknownPartitions]).toSorted(), [
    ['part', 1],
    ['whole', undefined],
  ])
})

test('with a broker down, the newest record is unknown, and groups may be missing', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, commit, brokers, stop, read, ...access } = await filled(stack)
  await commit('whole', [2, 2])
  const known = async () => {
    await read()
    const [stats] = await time.until(topicStats(access, ['orders']))
    return [stats!.newestMs !== null, !(await time.until(mayOmitCoordinators(access, 'groups')))]
  }
  assert.deepEqual(await known(), [true, true])
  await stop(brokers[1]!)
  assert.deepEqual(await known(), [false, false])
})

test('the incoming bytes are unknown while a leader does not report its logs', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, client, memory, read } = await filled(stack)
  const bytesIn = async (nodeIds: readonly number[]) => {
    const { topics, directories } = await read()
    const reported = directories.filter(({ nodeId }) => nodeIds.includes(nodeId))
    return (await time.until(memory.rates(client, { topics, directories: reported, traffic: null }))).bytesIn
  }
  assert.deepEqual([await bytesIn([1, 2, 3]), await bytesIn([1, 2, 3])], [null, 0])
  assert.deepEqual([await bytesIn([1, 2]), await bytesIn([1, 2])], [null, null])
})

test(
  'a stored topic that is not listed counts as hidden, unless the brokers confirm that the caller may describe it',
  onTwoBrokers(async ({ client, fill, deny, faults }) => {
    await fill('a')
    const topics = await listTopics(client)
    await fill('b')
    const { items: directories } = await logDirectories(client, [1, 2])
    const isHidden = () => hasHiddenTopics(client, { topics, directories })
    assert.equal(await isHidden(), false, 'the topic was created after the list')
    faults.reject(ExplainAccess)
    assert.equal(await isHidden(), true, 'no broker answers')
    faults.clear()
    await deny('describe topic b')
    assert.equal(await isHidden(), true)
  }),
)
