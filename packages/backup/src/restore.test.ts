import assert from 'node:assert/strict'
import { globSync, readFileSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import {
  alterGroupOffsets,
  alterQuotas,
  createAcls,
  deleteAcls,
  deleteRecords,
  deleteTopics,
  describeGroups,
  groupPositions,
  incrementalAlterConfigs,
  listAcls,
  listConfigResources,
  listQuotas,
  listTopics,
} from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { reservePort } from '../../../tests/support/ports.ts'
import { waitUntil } from '../../../tests/support/wait-until.ts'
import { executeRestore } from './restore.ts'
import { ServedBackup } from './served-backup.ts'
import { entriesOf, valuesOf as settingsIn } from './source.ts'
import { AUTHORIZED, BackupFixture, hookedClient, rowsOf, valuesOf } from './testing/backup-fixture.ts'

async function withOrders(settings = {}): Promise<BackupFixture> {
  const fixture = await BackupFixture.start({ settings })
  await fixture.createTopic({ name: 'orders', partitions: 2, configs: { 'max.message.bytes': '5000' } })
  for (const partition of [0, 1]) await fixture.send('orders', ['a', 'b', 'c'], partition)
  const offsets = [0, 1].map((partition) => ({ topic: 'orders', partition, offset: 1, metadata: 'note' }))
  await alterGroupOffsets(fixture.client, 'billing', { offsets })
  return fixture
}

async function deletedAfterBackup(): Promise<BackupFixture> {
  const fixture = await withOrders()
  await fixture.create()
  await fixture.deleteTopic('orders')
  return fixture
}

async function overridesOf({ client, signal }: BackupFixture, type: 'topic' | 'group', name: string) {
  return settingsIn((await entriesOf(client, { type, name }, signal)).filter(({ source }) => source === type))
}

const offsetsOf = async (client: Client, groupId: string) =>
  (await groupPositions(client, groupId, {})).toSorted((a, b) => a.partition - b.partition).map(({ offset }) => offset)

async function assertUntouched({ client }: BackupFixture): Promise<void> {
  assert.deepEqual(await listConfigResources(client, 'link'), [])
  assert.deepEqual(
    (await listTopics(client)).filter(({ isInternal }) => !isInternal),
    [],
  )
}

test('an empty cluster gets the records at their offsets, the settings, groups, ACLs and quotas', async () => {
  await using fixture = await withOrders({ ...AUTHORIZED, 'log.retention.ms': String(30 * DAY_MS) })
  await fixture.createTopic({ name: 'state', configs: { 'cleanup.policy': 'compact', 'deletion.protection': 'true' } })
  await fixture.createTopic({ name: 'emptied' })
  await fixture.send('emptied', ['x', 'y'])
  await using producer = new Producer(fixture.client, { transactionalId: 'shop' })
  const aborted = producer.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 0, value: 'aborted' })
    throw new Error('Abort')
  })
  await assert.rejects(aborted, /Abort/)
  await producer.transaction((transaction) => transaction.send('orders', { partition: 0, value: 'committed' }))
  await producer[Symbol.asyncDispose]()
  const { client } = fixture
  await deleteRecords(client, [
    { topic: 'orders', partition: 1, beforeOffset: 2 },
    { topic: 'emptied', partition: 0, beforeOffset: 2 },
  ])
  await alterGroupOffsets(client, 'jobs', { share: true, offsets: [{ topic: 'orders', partition: 0, offset: 2 }] })
  const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
  await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'new-queue' }, changes }])
  const who = { principal: 'User:shop', host: '*', permission: 'allow', patternType: 'literal' } as const
  await createAcls(client, [
    { ...who, resourceType: 'topic', resourceName: 'orders', operation: 'read' },
    { ...who, resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'describe' },
  ])
  await alterQuotas(client, [{ entity: { user: 'shop' }, values: { producer_byte_rate: 1000 } }])
  await fixture.create()
  const stateOf = async ({ client }: BackupFixture) => ({
    committed: await rowsOf(client, 'orders'),
    all: (await rowsOf(client, 'orders', 'read_uncommitted')).length,
    acls: new Set(await listAcls(client)),
    quotas: await listQuotas(client),
    jobs: await offsetsOf(client, 'jobs'),
    queue: await overridesOf(fixture, 'group', 'new-queue'),
  })
  const before = await stateOf(fixture)
  await fixture.loseCluster(AUTHORIZED)
  await fixture.restore()
  assert.deepEqual(await stateOf(fixture), before)
  // The group's offset in partition 1 was below the start offset.
  assert.deepEqual(await offsetsOf(fixture.client, 'billing'), [1, 2])
  const pinned = { 'retention.ms': String(30 * DAY_MS) }
  assert.deepEqual(await overridesOf(fixture, 'topic', 'orders'), { 'max.message.bytes': '5000', ...pinned })
  assert.equal((await overridesOf(fixture, 'topic', 'state'))['deletion.protection'], 'true')
  await fixture.send('emptied', ['z'])
  assert.deepEqual(
    (await rowsOf(fixture.client, 'emptied')).map(({ offset }) => offset),
    [3],
  )
  assert.deepEqual(await listConfigResources(fixture.client, 'link'), [])
})

test('a restored topic can be backed up and restored again', async () => {
  await using fixture = await deletedAfterBackup()
  await fixture.restore({ topic: ['orders'] })
  await fixture.create()
  await fixture.send('orders', ['d'])
  assert.equal((await fixture.create()).notes.length, 1)
  const before = await rowsOf(fixture.client, 'orders')
  await fixture.deleteTopic('orders')
  await fixture.restore({ topic: ['orders'] })
  assert.deepEqual(await rowsOf(fixture.client, 'orders'), before)
})

test('the plan rejects an existing topic, a running group and too few brokers, and names the remedy', async () => {
  await using fixture = await withOrders()
  await fixture.create()
  await assert.rejects(fixture.plan(), /The topic orders exists already.*delete it/)
  await fixture.deleteTopic('orders')
  await assert.rejects(fixture.plan({ replicationFactor: 3 }), /--replication-factor/)
  await assert.rejects(fixture.plan({ settings: { 'retention.ms': 'long' } }), /--set/)
  await fixture.createTopic({ name: 'other' })
  await fixture.send('other', ['x'])
  await using consumer = await GroupConsumer.join(fixture.client, {
    group: 'billing',
    topics: ['other'],
    from: 'beginning',
  })
  const consuming = consumer.forEach(() => {})
  await waitUntil('the member', async () => (await describeGroups(fixture.client, ['billing']))[0]!.members.length > 0)
  await assert.rejects(fixture.plan(), /these have members: billing.*--skip-group/)
  assert.deepEqual((await fixture.plan({ skipGroup: ['billing'] })).groups, [])
  await consumer[Symbol.asyncDispose]()
  await consuming
})

test('the plan says if retention would delete restored records', async () => {
  await using fixture = await withOrders({ 'log.initial.task.delay.ms': String(DAY_MS) })
  await fixture.producer.send('orders', { value: 'old', timestampMs: Date.now() - 8 * DAY_MS })
  await fixture.create()
  await fixture.deleteTopic('orders')
  assert.deepEqual((await fixture.plan()).warnings, [])
  const warningsWith = async (settings: Record<string, string>) =>
    (await fixture.plan({ settings: { 'retention.time.basis': 'timestamp', ...settings } })).warnings
  assert.match((await warningsWith({})).join(), /records of orders at once.*--set retention.ms=-1/)
  assert.deepEqual(await warningsWith({ 'retention.ms': '-1' }), [])
  assert.deepEqual(await warningsWith({ 'cleanup.policy': 'compact' }), [])
})

test('the plan warns of revoked ACLs, and of records without their schemas', async () => {
  await using fixture = await withOrders(AUTHORIZED)
  const who = { principal: 'User:former', host: '*', permission: 'allow', patternType: 'literal' } as const
  const acl = { ...who, resourceType: 'topic', resourceName: 'orders', operation: 'read' } as const
  await createAcls(fixture.client, [acl])
  await fixture.create()
  await deleteAcls(fixture.client, [acl])
  await fixture.deleteTopic('orders')
  assert.match((await fixture.plan()).warnings.join(), /ACLs of User:former that were deleted/)
  assert.deepEqual((await fixture.plan({ topic: ['orders'] })).warnings, [])
  await fixture.loseCluster(AUTHORIZED)
  assert.deepEqual((await fixture.plan()).warnings, [])
  assert.match((await fixture.plan({ exclude: ['_schemas'] })).warnings.join(), /may mean another schema/)
})

test('a topic that a producer creates after the plan keeps its records, and the error has the remedy', async () => {
  await using fixture = await deletedAfterBackup()
  const { client, directory, signal } = fixture
  const plan = await fixture.plan()
  await fixture.createTopic({ name: 'orders' })
  await fixture.send('orders', ['new'])
  await assert.rejects(executeRestore(client, plan, { directory, signal }), /orders was created meanwhile.*delete it/)
  assert.deepEqual([await valuesOf(client, 'orders'), await listConfigResources(client, 'link')], [['new'], []])
})

test('an unreachable address, a missing file and Ctrl-C leave no topic and no link', async () => {
  await using fixture = await deletedAfterBackup()
  const advertise = { host: '127.0.0.1', port: await reservePort() }
  await assert.rejects(
    fixture.restore({ listen: { host: '127.0.0.1', port: 0 }, advertise }),
    /cannot connect.*--listen/s,
  )
  const stop = new AbortController()
  const onProgress = (step: string) => step === 'Copying' && stop.abort(new Error('Interrupted'))
  await assert.rejects(fixture.restore({ signal: stop.signal, onProgress }), /Interrupted/)
  await assertUntouched(fixture)
  rmSync(globSync(`${fixture.directory.path}/*/orders-1/*.log`)[0]!)
  await assert.rejects(fixture.restore(), /orders-1.0+\.log is missing/)
  await assertUntouched(fixture)
})

/** Makes the restore lose the cluster after this many changes of settings. */
async function interruptRestore(fixture: BackupFixture, changes: number): Promise<void> {
  const { directory, signal } = fixture
  let count = 0
  await using client = await hookedClient(fixture.broker.bootstrap, (api) => {
    if (api === 'IncrementalAlterConfigs') count++
    if (count > changes) throw new Error('Cut off')
  })
  await assert.rejects(executeRestore(client, await fixture.plan(), { directory, signal }), /same command again/)
}

for (const [changes, moment] of [
  [1, 'during the copy'],
  [2, 'before the promotion'],
  [3, 'after the promotion'],
] as const) {
  test(`the same restore completes after it has lost the cluster ${moment}`, async () => {
    await using fixture = await deletedAfterBackup()
    await interruptRestore(fixture, changes)
    if (changes === 3) await fixture.send('orders', ['new'], 1)
    // A backup in between must not take an incomplete topic for the newest state.
    assert.equal((await fixture.create()).backup.topics.length, changes === 3 ? 1 : 0)
    await fixture.restore({ topic: ['orders'] })
    assert.deepEqual(await valuesOf(fixture.client, 'orders'), [...'abcabc', ...(changes === 3 ? ['new'] : [])])
    assert.deepEqual(await offsetsOf(fixture.client, 'billing'), [1, 1])
    assert.deepEqual(await overridesOf(fixture, 'topic', 'orders'), { 'max.message.bytes': '5000' })
    assert.deepEqual(await listConfigResources(fixture.client, 'link'), [])
  })
}

test('a topic that was created again does not pass for that of an interrupted restore', async () => {
  await using fixture = await deletedAfterBackup()
  await interruptRestore(fixture, 3)
  await waitUntil('the promotion', async () => !('mirror.link' in (await overridesOf(fixture, 'topic', 'orders'))))
  await fixture.deleteTopic('orders')
  await assert.rejects(fixture.plan(), /copied orders, which has been deleted since.*ottla link delete/)
  await fixture.createTopic({ name: 'orders', partitions: 2 })
  await assert.rejects(fixture.plan(), /among orders, which has been deleted since.*ottla link delete/)
})

test('a served backup shows what a restore would, and can be neither written nor deleted', async () => {
  await using fixture = await withOrders()
  const { directory, signal } = fixture
  await using open = new Producer(fixture.client, { transactionalId: 'shop' })
  const { backup } = await open.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 1, value: 'open' })
    await fixture.send('orders', ['later'], 1)
    return await fixture.create()
  })
  const files = () => globSync(`${directory.path}/*/*/*`).map((path) => readFileSync(path, 'hex'))
  const before = files()
  {
    await using served = await ServedBackup.open(directory, backup, { purpose: 'look', signal })
    await using broker = await Broker.start(served.brokerOptions({ listeners: 'PLAINTEXT://127.0.0.1:0' }))
    await using client = await openClient({ bootstrap: broker.bootstrap })
    assert.deepEqual(await valuesOf(client, 'orders'), [...'abcabc', 'later'])
    assert.deepEqual(await offsetsOf(client, 'billing'), [1, 1])
    assert.equal((await deleteTopics(client, ['orders']))[0]!.error?.error, 'TOPIC_AUTHORIZATION_FAILED')
    await using producer = new Producer(client)
    await assert.rejects(producer.send('orders', { value: 'x' }), /AUTHORIZATION_FAILED|authorized/)
  }
  assert.deepEqual(files(), before)
})
