import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import {
  alterGroupOffsets,
  deleteRecords,
  describeConfigs,
  groupPositions,
  listAcls,
  listGroups,
  listTopics,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { chooseBackup } from './destination.ts'
import { randomName, ServedBackup } from './served-backup.ts'
import { BackupFixture, valuesOf } from './testing/backup-fixture.ts'

const LISTENER = { listeners: 'PLAINTEXT://127.0.0.1:0' }

test('a served backup has the committed records and the groups of its topics, and nobody can change it', async () => {
  await using fixture = await BackupFixture.start()
  const { directory, signal } = fixture
  for (const name of ['orders', 'other']) await fixture.createTopic({ name, partitions: 2 })
  await fixture.send('orders', ['erased', 'a'])
  await deleteRecords(fixture.client, [{ topic: 'orders', partition: 0, beforeOffset: 1 }])
  for (const [groupId, topic, share] of [
    ['billing', 'orders', false],
    ['jobs', 'orders', true],
    ['others', 'other', false],
  ] as const)
    await alterGroupOffsets(fixture.client, groupId, {
      offsets: [{ topic, partition: 0, offset: Number(topic === 'orders') }],
      share,
    })
  await fixture.create()
  await using shop = new Producer(fixture.client, { transactionalId: 'shop' })
  await shop.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 1, value: 'open' })
    await fixture.send('orders', ['b'])
    await fixture.send('orders', ['c'], 1)
    await fixture.create()
  })
  const contents = () => globSync(`${directory.path}/*/*/*`).map((path) => [path, readFileSync(path, 'hex')])
  const before = contents()
  const backup = chooseBackup(directory, { topic: ['orders'] })
  for (const purpose of ['look', 'restore'] as const) {
    await using stack = new AsyncDisposableStack()
    const served = stack.use(await ServedBackup.open(directory, backup, { purpose, signal }))
    const options = served.brokerOptions(LISTENER)
    const broker = stack.use(await Broker.start(options))
    const client = stack.use(await openClient({ bootstrap: broker.bootstrap }))
    const groups = (await listGroups(client)).map(({ groupId, type }) => `${groupId} ${type}`).sort()
    if (purpose === 'restore') assert.deepEqual([await valuesOf(client, 'orders'), groups], [['a', 'b'], []])
    else {
      assert.deepEqual(
        [await valuesOf(client, 'orders'), groups],
        [
          ['a', 'b', 'c'],
          ['billing classic', 'jobs share'],
        ],
      )
      assert.deepEqual(
        (await groupPositions(client, 'billing', {})).map(({ offset }) => offset),
        [1],
      )
      const resources = [
        { type: 'topic', name: 'orders' },
        { type: 'group', name: 'jobs' },
        { type: 'broker', name: '1' },
      ] as const
      assert.deepEqual(
        (await describeConfigs(client, resources)).map(({ error }) => error),
        [null, null, null],
      )
      assert.ok((await listAcls(client)).length > 0)
      const producer = stack.use(new Producer(client))
      await assert.rejects(producer.send('orders', { value: 'x' }), /AUTHORIZATION_FAILED|not authorized/i)
      assert.deepEqual(
        (await listTopics(client)).filter((one) => !one.isInternal).map(({ name }) => name),
        ['orders'],
      )
    }
    await stack.disposeAsync()
    assert.deepEqual([directory.disk.exists(options.dataDirectory!), contents()], [false, before])
  }
})

test('a backup that cannot be served leaves no scratch directory', async (t) => {
  await using fixture = await BackupFixture.start()
  const { directory, signal } = fixture
  await fixture.createTopic({ name: 'orders' })
  const { backup } = await fixture.create()
  const made = t.mock.method(directory.disk, 'makeDirectory')
  const topics = [{ ...backup.topics[0]!, name: 'no name' }]
  await assert.rejects(ServedBackup.open(directory, { ...backup, topics }, { purpose: 'restore', signal }), {
    error: 'INVALID_TOPIC_EXCEPTION',
  })
  const paths = made.mock.calls.map((call) => call.arguments[0])
  assert.deepEqual([paths.length > 0, paths.filter((path) => directory.disk.exists(path))], [true, []])
})

test('a random name, which is also a password, has 128 bits', () => {
  const names = [1, 2].map((seed) => randomName(seededRandom(seed)))
  assert.match(names.join(), /^([\da-f]{32}),(?!\1)[\da-f]{32}$/)
})
