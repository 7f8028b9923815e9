/** The failures that users of Cruise Control have reported, and the operator's precedence. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { dynamicConfig, isReassigned } from '@ottla/metadata'
import { BalancerFixture, TOPIC } from './fixture.ts'

/** With these, a move takes about a minute. */
const SLOW = { records: 20, settings: { bytesPerSecond: 5_000 } }

// Cruise Control's issue 642.
test('if a dead broker cannot be replaced, the status says why', async () => {
  await using fixture = await BalancerFixture.start({
    seed: 642,
    brokers: 4,
    partitions: 4,
    settings: { excludedBrokers: [1, 2, 3] },
  })
  fixture.startBalancer()
  fixture.cluster.crashBroker(4, { power: true })
  await fixture.run(40_000)
  assert.match(fixture.status!.message, /^Broker 4 is not running. .* recreated on others in \d+ s$/)
  await fixture.until('the failure', () => fixture.status?.state === 'blocked')
  await fixture.run(30_000)
  assert.match(fixture.status!.message, /on failed broker 4: 3\. orders-\d fits on no other broker: add a broker/)
  fixture.settings = { ...fixture.settings, excludedBrokers: [] }
  assert.deepEqual([await fixture.finish(), fixture.counts], [[], [4, 4, 4, 0]])
})

// Cruise Control's issues 906 and 266.
test('a new broker gets its share within a minute, and so does one that returns after it was replaced', async () => {
  await using fixture = await BalancerFixture.start({ seed: 906, brokers: 4, used: 3, partitions: 12 })
  fixture.startBalancer()
  await fixture.run(30_000)
  await fixture.cluster.startBroker(4)
  await fixture.run(60_000)
  assert.deepEqual([fixture.counts, fixture.copies.length], [[9, 9, 9, 9], 9])
  fixture.cluster.crashBroker(2, { power: true })
  await fixture.until('the replacement', () => fixture.counts[1] === 0)
  await fixture.cluster.startBroker(2)
  assert.deepEqual([await fixture.finish(), fixture.counts], [[], [9, 9, 9, 9]])
  assert.deepEqual(
    fixture.cluster.ids.map((id) => fixture.partitions.filter(({ leader }) => leader === id).length),
    [3, 3, 3, 3],
  )
})

// Cruise Control's issue 2039.
test('the replicas of a lost broker are spread over the others', async () => {
  await using fixture = await BalancerFixture.start({ seed: 2039, brokers: 6, partitions: 30 })
  fixture.startBalancer()
  fixture.cluster.crashBroker(6, { power: true })
  await fixture.until('the replacement', () => fixture.counts[5] === 0)
  assert.ok(Math.max(...fixture.counts) <= 19, `${fixture.counts}`)
  assert.deepEqual([await fixture.finish(), fixture.copies.length], [[], 15])
})

// Cruise Control's issue 1920.
test('brokers that are away for a third of the failure time, again and again, move nothing', async () => {
  await using fixture = await BalancerFixture.start({ seed: 1920, brokers: 4, partitions: 8 })
  fixture.startBalancer()
  for (const id of [1, 2, 1, 3, 1, 4]) {
    await fixture.cluster.stopBroker(id)
    await fixture.run(20_000)
    await fixture.cluster.startBroker(id)
    await fixture.run(25_000)
  }
  assert.deepEqual([await fixture.finish(), fixture.started], [[], []])
})

// Cruise Control's issue 233.
test('after a restart, the balancer completes its plan and removes its throttle', async () => {
  await using fixture = await BalancerFixture.start({
    seed: 233,
    brokers: 4,
    used: 3,
    partitions: 32,
    ...SLOW,
    records: 60,
    settings: { bytesPerSecond: 100_000 },
  })
  await fixture.cluster.startBroker(4)
  const kill = fixture.startBalancer()
  await fixture.until('the first moves', () => fixture.copies.length > 0)
  assert.ok(fixture.status!.next.length > 0)
  kill()
  fixture.startBalancer()
  await fixture.run(3_000)
  assert.equal(fixture.status!.running[0]!.reason, 'was started by an earlier run')
  assert.deepEqual(await fixture.finish(), [])
  // The planner stops within 5 % of the mean. Without the rest of the plan, broker 4 would have 20 replicas.
  assert.ok(
    fixture.counts.every((count) => Math.abs(count - 24) <= 1),
    `${fixture.counts}`,
  )
})

// Cruise Control's issue 1516.
test('one failure is healed once, even by two balancers', async () => {
  await using fixture = await BalancerFixture.start({ seed: 1516, brokers: 5, partitions: 10, ...SLOW })
  fixture.startBalancer()
  await fixture.run(2_500)
  fixture.startBalancer()
  fixture.cluster.crashBroker(5, { power: true })
  await fixture.until('the replacement', () => fixture.counts[4] === 0)
  assert.deepEqual(await fixture.finish(), [])
  const healed = fixture.copies.filter(({ reason }) => reason === 'replaces failed broker 5')
  assert.equal(new Set(healed.map(({ partition, to }) => `${partition} ${to}`)).size, 6)
})

// Cruise Control's issue 1137.
test('nothing is copied while a third of the hosts is gone, or for the last of them to return', async () => {
  await using fixture = await BalancerFixture.start({ seed: 1137, brokers: 6, partitions: 12 })
  fixture.startBalancer()
  for (const id of [1, 4]) fixture.cluster.crashBroker(id, { power: true })
  await fixture.run(120_000)
  assert.deepEqual([fixture.status!.state, fixture.checker.violations], ['blocked', []])
  assert.match(fixture.status!.message, /2 of 6 hosts \(brokers 1, 4\).*ottla cluster drain 1 4 --execute/)
  await fixture.cluster.startBroker(1)
  await fixture.run(30_000)
  await fixture.cluster.startBroker(4)
  assert.deepEqual([await fixture.finish(), fixture.copies], [[], []])
})

test("an operator's reassignment, rate and excluded topic are left alone", async () => {
  await using fixture = await BalancerFixture.start({ seed: 'operator', brokers: 4, used: 3, partitions: 8, ...SLOW })
  const { time } = fixture.cluster
  await fixture.cluster.startBroker(4)
  await time.until(fixture.client.metadata.refresh({}))
  const set = (resource: { type: 'broker' | 'topic'; name: string }, name: string, value: string) =>
    time.until(incrementalAlterConfigs(fixture.client, [{ resource, changes: [{ name, operation: 'set', value }] }]))
  await set({ type: 'broker', name: '4' }, 'follower.replication.throttled.rate', '1000')
  await set({ type: 'topic', name: TOPIC }, 'follower.replication.throttled.replicas', '0:4')
  await time.until(alterPartitionReassignments(fixture.client, [{ topic: TOPIC, partition: 0, replicas: [4, 2, 3] }]))
  fixture.startBalancer()
  await fixture.run(45_000)
  assert.match(fixture.status!.message, /Another client is reassigning/)
  fixture.settings = { ...fixture.settings, excludedTopics: [TOPIC] }
  await fixture.until('the end of the wait', () => fixture.status?.state !== 'waiting')
  await fixture.run(10_000)
  assert.deepEqual([fixture.checker.violations, fixture.started, fixture.partitions[0]!.replicas], [[], [], [4, 2, 3]])
  assert.match(fixture.status!.message, /No move is possible now, although broker 4 has 17% of the mean/)
  fixture.settings = { ...fixture.settings, excludedTopics: [] }
  await fixture.until('the moves', () => fixture.copies.length > 0)
  const rates = dynamicConfig(fixture.cluster.image, 'broker', '4').values
  assert.equal(rates.get('follower.replication.throttled.rate'), '1000')
  assert.ok(fixture.copies.every(({ partition }) => partition !== 0))
})

test('a new broker gets its share although the first requests for it fail', async () => {
  await using fixture = await BalancerFixture.start({ seed: 'refused', brokers: 4, used: 3, partitions: 12 })
  await fixture.cluster.startBroker(4)
  fixture.startBalancer()
  await fixture.until('the plan', () => fixture.status?.state === 'moving')
  // The next step reads the cluster, but cannot change it.
  await fixture.run(500)
  fixture.cluster.storeIsDown(true)
  await fixture.until('the error', () => fixture.status!.message.startsWith('Retrying'))
  fixture.cluster.storeIsDown(false)
  assert.deepEqual([await fixture.finish(), fixture.counts], [[], [9, 9, 9, 9]])
})

test('the status names a broker that has died before a request to it would time out', async () => {
  await using fixture = await BalancerFixture.start({ seed: 'silent', brokers: 4, partitions: 4 })
  fixture.startBalancer()
  await fixture.run(30_000)
  assert.equal(fixture.status!.state, 'idle')
  fixture.cluster.crashBroker(3, { power: true })
  await fixture.run(20_000)
  assert.match(fixture.status!.message, /^Broker 3 is not running/)
})

test('a new broker whose disk is full gets nothing until it has space', async () => {
  await using fixture = await BalancerFixture.start({ seed: 'full', brokers: 4, used: 3, partitions: 8 })
  await fixture.cluster.startBroker(4)
  const free = fixture.cluster.fillDisk(4)!
  fixture.startBalancer()
  await fixture.run(60_000)
  assert.deepEqual([fixture.checker.violations, fixture.copies], [[], []])
  free()
  assert.deepEqual([await fixture.finish(), fixture.counts], [[], [6, 6, 6, 6]])
})

test("an operator's reassignment stays in progress although it keeps a replica on a failed broker", async () => {
  await using fixture = await BalancerFixture.start({ seed: 'stuck', brokers: 5, used: 3, partitions: 3 })
  for (const id of [4, 5]) await fixture.cluster.startBroker(id)
  fixture.cluster.crashBroker(3, { power: true })
  await fixture.run(15_000)
  const moves = [{ topic: TOPIC, partition: 0, replicas: [1, 4, 3] }]
  await fixture.cluster.time.until(alterPartitionReassignments(fixture.client, moves))
  fixture.startBalancer()
  await fixture.run(100_000)
  assert.deepEqual(
    [fixture.checker.violations, fixture.partitions[0]!.replicas, fixture.counts[2]],
    [[], [1, 4, 3, 2], 1],
  )
  assert.match(fixture.status!.message, /on failed broker 3: 1\. orders-0 .* is being reassigned/)
})

test('a balancer that is turned off starts nothing more, and removes its throttle when its moves have ended', async () => {
  await using fixture = await BalancerFixture.start({
    seed: 'off',
    brokers: 4,
    used: 3,
    partitions: 32,
    records: 8,
    settings: { bytesPerSecond: 20_000 },
  })
  await fixture.cluster.startBroker(4)
  fixture.startBalancer()
  await fixture.until('the first moves', () => fixture.copies.length > 0)
  fixture.settings = { ...fixture.settings, isEnabled: false }
  await fixture.until('their end', () => !fixture.partitions.some(isReassigned))
  await fixture.run(10_000)
  fixture.checker.atRest(0)
  assert.deepEqual([fixture.checker.violations, fixture.status!.state, fixture.started.length], [[], 'off', 20])
})

test('a move catches up with a partition whose traffic is far above the throttle', async () => {
  await using fixture = await BalancerFixture.start({
    seed: 'busy',
    brokers: 4,
    used: 3,
    partitions: 4,
    ...SLOW,
    settings: { bytesPerSecond: 1_000 },
  })
  const producer = new Producer(fixture.client)
  fixture.startBalancer()
  await fixture.cluster.startBroker(4)
  for (let seconds = 0; fixture.copies.length === 0 || fixture.partitions.some(isReassigned); seconds++) {
    assert.ok(seconds < 150, 'the moves fall behind')
    const sends = fixture.partitions.map(({ index: partition }) =>
      producer.send(TOPIC, { partition, value: Buffer.alloc(10_000) }),
    )
    await fixture.run(1_000)
    await fixture.cluster.time.until(Promise.all(sends))
  }
  await fixture.cluster.time.until(producer[Symbol.asyncDispose]())
})
