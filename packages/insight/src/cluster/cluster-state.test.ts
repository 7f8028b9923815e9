import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAcls, createTopics } from '@ottla/client/admin'
import { ConnectionClosedError } from '@ottla/client/errors'
import { Intercepts } from '@ottla/client/testing/intercepts.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { DescribeElections } from '@ottla/protocol/apis/10014-describe-elections.ts'
import { startCluster } from '../testing/cluster-fixture.ts'

test('a broker has a utilization from the second reading on, and one broker on each host gives no hosts', async () => {
  await using stack = new AsyncDisposableStack()
  const { read } = await startCluster(stack, ['a', 'b'])
  assert.deepEqual(
    (await read()).brokers.map(({ utilization }) => utilization),
    [null, null],
  )
  const { brokers, hosts } = await read()
  assert.deepEqual(
    brokers.map(({ host, utilization }) => `${host} ${utilization}`),
    ['a 0.1', 'b 0.2'],
  )
  assert.deepEqual(hosts, [])
})

test('a user who may not describe the cluster gets no utilization', async () => {
  await using stack = new AsyncDisposableStack()
  const authorizer = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }
  const { read } = await startCluster(stack, ['a'], authorizer)
  await read()
  const { brokers, isPartial } = await read()
  assert.deepEqual([brokers[0]!.utilization, isPartial], [null, true])
})

test('the state is partial as soon as a topic is hidden from the user', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, client, read } = await startCluster(stack, ['a'], {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  await time.until(createTopics(client, [{ name: 'orders' }]))
  assert.equal((await read()).isPartial, false)
  const acl = { principal: 'User:bob', host: '*', permission: 'allow', operation: 'all' } as const
  await time.until(
    createAcls(client, [{ ...acl, resourceType: 'topic', resourceName: 'orders', patternType: 'literal' }]),
  )
  assert.equal((await read()).isPartial, true)
})

test('a host whose brokers have all stopped is listed as down, and the problem names it', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, client, brokers, stop, read } = await startCluster(stack, ['a', 'a', 'b', 'b'])
  const assignments = [
    [1, 3],
    [4, 2],
  ]
  await time.until(createTopics(client, [{ name: 'orders', assignments }]))
  await read()
  await stop(brokers[3]!)
  assert.equal((await read()).problems[0]!.message, 'Broker 4 cannot be reached.')
  await stop(brokers[2]!)
  const state = await read()
  assert.deepEqual(
    state.hosts.map(({ name, brokers, down, leaders, utilization }) => [name, brokers, down, leaders, utilization]),
    [
      ['a', [1, 2], [], 2, 0.2],
      ['b', [3, 4], [3, 4], 0, null],
    ],
  )
  assert.equal(state.brokers.length, 2)
  const { message, values } = state.problems[0]!
  assert.deepEqual(
    [message, values],
    ['Host b is down. Brokers 3, 4 cannot be reached.', { broker: '3, 4', host: 'b' }],
  )
})

test('a broker that the client has forgotten while it was down is no problem once it is back', async () => {
  await using stack = new AsyncDisposableStack()
  const { client, read } = await startCluster(stack, ['a', 'b'])
  await read()
  client.connections.setBrokers(new Map([[1, client.connections.brokers.get(1)!]]))
  assert.deepEqual((await read()).problems, [])
})

test("each topic's own min.insync.replicas decides whether it is reported as rejecting writes", async () => {
  await using stack = new AsyncDisposableStack()
  const { time, client, brokers, stop, read } = await startCluster(stack, ['a', 'b'])
  const topics = ['1', '2'].map((min) => ({
    name: `min-${min}`,
    assignments: [[1, 2]],
    configs: { 'min.insync.replicas': min },
  }))
  await time.until(createTopics(client, topics))
  await stop(brokers[1]!)
  const { severity, values } = (await read()).problems.find(({ kind }) => kind === 'under-replicated')!
  assert.deepEqual([severity, values.partitions, values.underMinIsr], ['error', 2, 1])
})

test('the controller names the stopped broker that alone has the records of an offline partition', async () => {
  await using stack = new AsyncDisposableStack()
  const { time, client, brokers, stop, read } = await startCluster(stack, ['a', 'b', 'c'])
  await time.until(createTopics(client, [{ name: 'orders', assignments: [[3], [1]] }]))
  await stop(brokers[2]!)
  assert.deepEqual(
    (await read()).problems.map(({ values }) => values),
    [
      { broker: '3', unserved: true },
      { topic: 'orders', partitions: 1, blocked: 1, onlyOn: '3' },
    ],
  )
})

test('only a controller that responds is asked about elections, and only while a partition has no leader', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { time, client, brokers, stop, read } = await startCluster(stack, ['a', 'b', 'c'])
  await time.until(createTopics(client, [{ name: 'orders', assignments: [[3], [1]] }]))
  const faults = stack.adopt(new Intercepts(t), (one) => one.clear())
  const asked = async (): Promise<string[]> => {
    const addresses: string[] = []
    faults.on(DescribeElections, (_, send, address) => {
      addresses.push(address)
      return send()
    })
    await read()
    faults.clear()
    return addresses
  }
  assert.deepEqual(await asked(), [])
  await stop(brokers[2]!)
  assert.deepEqual(await asked(), ['a:9092'])
  faults.reject(DescribeLogDirs, (_, address) => address === 'a:9092')
  assert.deepEqual(await asked(), [])
  const failures = [{ task: 'metadata-hold', subject: '', message: 'On hold.', durationMs: 0 }]
  faults.on(DescribeTaskFailures, async (_, send) => ({ ...(await send()), failures }))
  assert.deepEqual(await asked(), [])

  faults.loseResponse(DescribeElections)
  assert.equal((await read()).problems[1]!.values.onlyOn, '3')
  faults.on(DescribeElections, () => Promise.reject(new ConnectionClosedError('planted')))
  const startMs = time.monotonicMs()
  assert.match((await read()).problems[1]!.advice, /^Start the brokers/)
  assert.ok(time.monotonicMs() - startMs < 10_000)
})
