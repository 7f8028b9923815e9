/** Tests clusters in which one broker has other defaults, and deletion on a nearly full disk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createTopics,
  deleteRecords,
  describeConfigs,
  incrementalAlterConfigs,
  listTaskFailures,
  unregisterBroker,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { encodeSupports, supportsKey } from '@ottla/metadata'
import { SafeguardRun, TOPIC_PARTITION } from './safeguards/safeguard-run.ts'
import { Trial } from './search/trial.ts'

type Settings = Readonly<Record<string, string>>

const SHORT = { 'log.retention.ms': '2000' }
const UNLIMITED = { 'log.retention.ms': '-1' }
/** A short retention has deleted the records after this time. */
const DELETION_MS = 5_000

/** The first file is that of broker 1. */
async function clusterWith(...files: Settings[]): Promise<SafeguardRun> {
  const run = await SafeguardRun.start(new Trial({ seed: 1, faultsMs: 0 }))
  for (const [index, settings] of files.entries()) await run.restartWith(index + 1, settings)
  return run
}

/** Lets a short retention pass, and returns whether each of these brokers still has all records. */
async function keeping(run: SafeguardRun, ids = run.cluster.ids): Promise<boolean[]> {
  await run.cluster.time.run(DELETION_MS)
  return ids.map((id) => run.recordsOn(id) === run.sent.length)
}

async function problemsOf({ cluster, client }: SafeguardRun): Promise<string[]> {
  const failures = await cluster.time.until(listTaskFailures(client))
  return [...new Set(failures.filter(({ task }) => task === 'defaults-differ').map(({ message }) => message))]
}

async function settingOf(
  { cluster, client }: SafeguardRun,
  of: { type: 'topic' | 'broker'; name: string },
  name: string,
) {
  const [description] = await cluster.time.until(describeConfigs(client, [of], { names: [name] }))
  return description!.entries[0]!.value
}

test('a host that has missed a change keeps its records, and is named until it has the same file', async () => {
  await using run = await clusterWith(UNLIMITED, UNLIMITED, SHORT)
  await run.createTopic([3, 1, 2])
  await run.send()
  assert.deepEqual(await keeping(run), [true, true, true])
  assert.deepEqual(await problemsOf(run), [
    'The brokers have different defaults: log.retention.ms=2000 on broker 3 (broker-3), but log.retention.ms=-1 on broker 1 (broker-1), 2 (broker-2), so the safer log.retention.ms=-1 holds on all. Give all brokers the same settings, and restart those that you have changed. If a stopped broker will not return, unregister it',
  ])
  assert.equal(await settingOf(run, { type: 'broker', name: '3' }, 'log.retention.ms'), '2000')
  assert.equal(await settingOf(run, { type: 'topic', name: TOPIC_PARTITION.topic }, 'retention.ms'), '-1')
  await run.restartWith(3, UNLIMITED)
  assert.deepEqual([await keeping(run), await problemsOf(run)], [[true, true, true], []])
})

test('a rolling restart shortens the retention with its last broker', async () => {
  await using run = await clusterWith(SHORT, SHORT)
  await run.createTopic([1, 2, 3])
  await run.send()
  assert.deepEqual(await keeping(run), [true, true, true])
  assert.match(`${await problemsOf(run)}`, /no log.retention.ms on broker 3 \(broker-3\), so the safer default holds/)
  await run.restartWith(3, SHORT)
  assert.deepEqual([await keeping(run), await problemsOf(run)], [[false, false, false], []])
})

test('a stopped broker counts until it is unregistered', async () => {
  await using run = await clusterWith(SHORT, SHORT, UNLIMITED)
  await run.cluster.stopBroker(3)
  await run.createTopic([1, 2])
  await run.send()
  assert.deepEqual(await keeping(run, [1, 2]), [true, true])
  await run.cluster.time.until(unregisterBroker(run.client, 3))
  assert.deepEqual([await keeping(run, [1, 2]), await problemsOf(run)], [[false, false], []])
})

test('a dynamic default for all brokers takes effect although a stopped broker has another file', async () => {
  await using run = await clusterWith(SHORT, SHORT, UNLIMITED)
  await run.cluster.stopBroker(3)
  await run.createTopic([1, 2])
  await run.send()
  const changes = [{ name: 'log.retention.ms', value: '1000', operation: 'set' }] as const
  await run.cluster.time.until(
    incrementalAlterConfigs(run.client, [{ resource: { type: 'broker', name: '' }, changes }]),
  )
  assert.deepEqual([await keeping(run, [1, 2]), await problemsOf(run)], [[false, false], []])
})

test('the problem says that a value is a dynamic setting of one broker, and ends with its removal', async () => {
  await using run = await clusterWith()
  const alter = async (operation: 'set' | 'delete', value: string | null) => {
    const changes = [{ name: 'log.retention.ms', operation, value }]
    await run.cluster.time.until(
      incrementalAlterConfigs(run.client, [{ resource: { type: 'broker', name: '2' }, changes }]),
    )
    await run.cluster.time.run(1_000)
    return await problemsOf(run)
  }
  const [problem, ...others] = await alter('set', '1000')
  assert.match(problem!, /ms=1000 on broker 2 \(broker-2, set by "ottla broker alter 2"\), but .* 1 \(broker-1\), 3/)
  assert.deepEqual([others, await alter('delete', null)], [[], []])
})

test('different cleanup policies are reported with the empty one that holds', async () => {
  await using run = await clusterWith({ 'log.cleanup.policy': 'compact' })
  assert.match(`${await problemsOf(run)}`, /policy=compact on broker 1 .*so the safer log.cleanup.policy="" holds/)
})

test('a leader with a lower min.insync.replicas acknowledges no write with one copy', async () => {
  await using run = await clusterWith({ 'min.insync.replicas': '1' })
  const { cluster } = run
  await run.createTopic([1, 2, 3])
  for (const id of [2, 3]) await cluster.stopBroker(id)
  const producer = new Producer(run.client, { deliveryTimeoutMs: 35_000 })
  await assert.rejects(cluster.time.until(producer.send(TOPIC_PARTITION.topic, { value: 'alone' })))
  await cluster.time.until(producer.close())
  assert.equal(run.recordsOn(1), 0)
})

test('a controller that alone permits unclean elections waits for the replica with all records', async () => {
  await using run = await clusterWith({}, { 'unclean.leader.election.enable': 'true' })
  const { cluster } = run
  await run.createTopic([1, 2], { 'min.insync.replicas': '1' })
  for (const id of [3, 2]) await cluster.stopBroker(id)
  await run.send()
  await cluster.stopBroker(1)
  await cluster.startBroker(2)
  await cluster.time.run(60_000)
  assert.equal(run.state.leader, -1)
  await cluster.startBroker(1)
  await run.settle()
  assert.deepEqual(await run.expect(run.sent), [])
})

test('a broker with an earlier audit.retention.ms does not shorten the audit trail', async () => {
  const auditing = (ms: string) => ({ 'audit.enable': 'true', 'audit.retention.ms': ms })
  await using run = await clusterWith(auditing('3600000'), auditing('10000000'), auditing('7200000'))
  const retention = () => run.cluster.image.topicsByName.get('__audit_log')!.configs.get('retention.ms')
  assert.equal(retention(), '10000000')
  await run.restartWith(1, auditing('-1'))
  await run.restartWith(2, auditing('7200000'))
  assert.equal(retention(), '-1')
  await run.restartWith(1, auditing('7200000'))
  await run.cluster.time.run(1_000)
  assert.equal(retention(), '7200000')
})

/** Removes the broker's defaults from the metadata, which then is what 2.0.0 writes. */
async function unpublish({ cluster }: SafeguardRun, id: number): Promise<void> {
  const { defaults: _, ...supports } = cluster.image.supports.get(id)!
  const puts = [{ key: supportsKey(id), value: encodeSupports(supports) }]
  await cluster.time.until(cluster.store.commit({ ifRevision: [], puts, deletes: [] }))
}

/** Broker 1 is upgraded to a short retention, and has the only replica. It has never seen the defaults of the others. */
async function upgradeBeside(run: SafeguardRun): Promise<void> {
  await run.createTopic([1])
  await run.cluster.stopBroker(1)
  for (const id of [2, 3]) await unpublish(run, id)
  run.cluster.override(1, { settings: { 'log.retention.ms': '1' } })
  await run.cluster.startBroker(1)
  await run.send()
}

test('a running broker of 2.0.0 is asked for its defaults, which outlast its stop and its next registration', async () => {
  await using run = await clusterWith(UNLIMITED, SHORT, UNLIMITED)
  await upgradeBeside(run)
  assert.deepEqual(await keeping(run, [1]), [true])
  await run.cluster.stopBroker(3)
  assert.equal(run.cluster.image.supports.get(3)!.defaults!.get('log.retention.ms'), '-1')
  await unpublish(run, 3)
  assert.deepEqual(await keeping(run, [1]), [true])
})

test('retention continues beside brokers of 2.0.0 that agree, or that were stopped before the upgrade', async () => {
  await using run = await clusterWith(SHORT, SHORT, UNLIMITED)
  await run.cluster.stopBroker(3)
  await upgradeBeside(run)
  assert.deepEqual([await keeping(run, [1]), run.hasLogged('retention.paused')], [[false], false])
})

test('on a nearly full disk that reaches the store, retention and DeleteRecords work while another broker is down', async () => {
  await using run = await clusterWith()
  const { cluster, client } = run
  await cluster.stopBroker(3)
  run.nearlyFillDisk(1)
  await run.createTopic([1], { 'retention.ms': '8000' })
  await run.send()
  await cluster.time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 1 }]))
  assert.equal([...cluster.broker(1).partitions()][0]!.logStartOffset, 1)
  await cluster.time.run(8_000 + DELETION_MS)
  assert.equal(run.recordsOn(1), 0)
})

test('a nearly full disk without the store pauses for a changed default, but not for a new topic', async () => {
  for (const isChanged of [true, false]) {
    await using run = await clusterWith()
    const { cluster, client } = run
    const setDefault = (value: string) => {
      const changes = [{ name: 'log.retention.ms', value, operation: 'set' }] as const
      return cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes }]))
    }
    await setDefault('30000')
    await run.createTopic([1])
    await run.send()
    run.nearlyFillDisk(1)
    cluster.partitionFromStore(1)
    await cluster.time.untilTrue(() => cluster.image.brokers.get(1)!.fenced)
    if (isChanged) await setDefault('-1')
    else await cluster.time.until(createTopics(client, [{ name: 'other', assignments: [[2]] }]))
    await cluster.time.run(30_000)
    assert.deepEqual(await keeping(run, [1]), [isChanged])
    cluster.healToStore(1)
  }
})
