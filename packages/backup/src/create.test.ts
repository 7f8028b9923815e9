import assert from 'node:assert/strict'
import { globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError, NodeDisk } from '@ottla/base/disk'
import { alterGroupOffsets, createAcls, deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { waitUntil } from '../../../tests/support/wait-until.ts'
import { chooseBackup } from './destination.ts'
import type { Backup } from './manifest.ts'
import { AUTHORIZED, BackupFixture, hookedClient, rowsOf, storedRows, valuesOf } from './testing/backup-fixture.ts'
import { Verifier } from './verification.ts'

async function withOrders(options?: Parameters<typeof BackupFixture.start>[0]): Promise<BackupFixture> {
  const fixture = await BackupFixture.start(options)
  await fixture.createTopic({ name: 'orders', partitions: 2 })
  await fixture.send('orders', ['a', 'b'])
  return fixture
}

const stored = ({ directory }: BackupFixture, backup: Backup, name = 'orders-0') =>
  storedRows(directory, backup, name).map(({ value }) => value)

const problemsOf = ({ directory, signal }: BackupFixture, backup: Backup) =>
  new Verifier(directory, { signal }).problemsOf(backup)

/** Opens a client whose first fetch is sent after the change, which is therefore between the cut and the copy. */
function changingAtFetch({ broker }: BackupFixture, change: () => Promise<void>) {
  let changed: Promise<void> | undefined
  return hookedClient(broker.bootstrap, async (api) => {
    if (api === 'Fetch') changed ??= change()
    await changed
  })
}

test('a later backup shares the files of the earlier one, and only the owner can read them', async () => {
  await using fixture = await withOrders()
  const first = await fixture.create()
  await fixture.send('orders', ['c'])
  const second = await fixture.create()
  assert.equal(second.newBytes, first.newBytes / 2)
  assert.deepEqual(
    [stored(fixture, first.backup), stored(fixture, second.backup)],
    [
      ['a', 'b'],
      ['a', 'b', 'c'],
    ],
  )
  assert.equal((await fixture.create({ full: true })).newBytes, 3 * second.newBytes)
  if (process.platform === 'win32') return
  for (const path of globSync(`${fixture.directory.path}/*/**`)) assert.equal(statSync(path).mode & 0o077, 0, path)
})

test('a file system without hard links gets copies and a warning', async () => {
  const disk = new NodeDisk()
  disk.link = () => {
    throw new DiskError('Operation not permitted', 'EPERM')
  }
  await using fixture = await withOrders({ disk })
  await fixture.create()
  const { backup } = await fixture.create({ keep: 1 })
  assert.deepEqual([stored(fixture, backup), await problemsOf(fixture, backup)], [['a', 'b'], []])
  assert.match(fixture.warnings.join(), /does not support hard links/)
})

test('a deleted, recreated or truncated topic is reported once, and stays in the earlier backup', async () => {
  await using fixture = await withOrders()
  for (const name of ['gone', 'again']) {
    await fixture.createTopic({ name })
    await fixture.send(name, ['old'])
  }
  const first = (await fixture.create()).backup
  for (const name of ['gone', 'again']) await fixture.deleteTopic(name)
  await fixture.createTopic({ name: 'again' })
  await deleteRecords(fixture.client, [{ topic: 'orders', partition: 0, beforeOffset: 1 }])
  const { backup, notes } = await fixture.create({ topic: ['orders', 'gone', 'again'] })
  assert.deepEqual(
    notes.slice(0, -1).map((note) => note.replace(/\b(,| since) .*: /, ' ')),
    ['Recreated again', 'Deleted gone', 'Truncated at the start orders'],
  )
  assert.deepEqual([stored(fixture, backup), stored(fixture, backup, 'again-0')], [['b'], []])
  assert.deepEqual([stored(fixture, first), stored(fixture, first, 'gone-0')], [['a', 'b'], ['old']])
  assert.equal((await fixture.create()).notes.length, 1)
  assert.equal(chooseBackup(fixture.directory, { topic: ['gone'] }).id, first.id)
})

test('a topic that is deleted or recreated during the run does not fail it, and its old offsets are not kept', async () => {
  await using fixture = await withOrders()
  await fixture.createTopic({ name: 'gone' })
  await fixture.send('gone', ['x'])
  await alterGroupOffsets(fixture.client, 'billing', { offsets: [{ topic: 'orders', partition: 0, offset: 2 }] })
  const replace = async () => {
    for (const name of ['gone', 'orders']) await fixture.deleteTopic(name)
    await fixture.createTopic({ name: 'orders' })
    await fixture.send('orders', ['x', 'y', 'z'])
  }
  await using client = await changingAtFetch(fixture, replace)
  const { backup } = await fixture.create({}, client)
  assert.deepEqual([backup.topics.map(({ name }) => name), stored(fixture, backup)], [['orders'], ['x', 'y', 'z']])
  assert.equal(backup.groups[0]!.offsets[0]!.offset, 0)
})

test('records that the cluster deletes before they are copied are reported', async () => {
  await using fixture = await withOrders()
  const deletion = { topic: 'orders', partition: 0, beforeOffset: 1 }
  await using client = await changingAtFetch(
    fixture,
    async () => void (await deleteRecords(fixture.client, [deletion])),
  )
  const { backup, notes } = await fixture.create({}, client)
  assert.deepEqual([stored(fixture, backup), notes[0]], [['b'], 'Truncated at the start during this backup: orders'])
})

test('a key that compaction replaces during the run is not lost', async () => {
  await using fixture = await BackupFixture.start({ settings: { 'log.cleaner.backoff.ms': '20' } })
  const configs = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0' }
  await fixture.createTopic({ name: 'state', configs })
  await fixture.send('state', ['k', 'other'])
  const compact = async () => {
    await fixture.producer.send('state', { key: 'k', value: 'newer' })
    await waitUntil('the compaction', async () => {
      await fixture.send('state', ['roll'])
      return (await rowsOf(fixture.client, 'state'))[0]!.offset > 0
    })
  }
  await using client = await changingAtFetch(fixture, compact)
  const { backup } = await fixture.create({}, client)
  assert.deepEqual(stored(fixture, backup, 'state-0').slice(0, 2), ['other', 'newer'])
})

test('a transaction that is still open does not delay the backup, and a restore aborts it', async () => {
  await using fixture = await withOrders()
  await using producer = new Producer(fixture.client, { transactionalId: 'shop' })
  await producer.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 0, value: 'open' })
    await fixture.send('orders', ['later'])
    await fixture.create()
  })
  await fixture.deleteTopic('orders')
  await fixture.restore()
  assert.deepEqual(await valuesOf(fixture.client, 'orders'), ['a', 'b', 'later'])
})

test('the backup waits for the marker of a transaction that may have been committed', async () => {
  await using fixture = await withOrders()
  await using producer = new Producer(fixture.client, { transactionalId: 'shop' })
  const [isOpen, mayEnd] = [deferred<void>(), deferred<void>()]
  const committed = producer.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 0, value: 'committed' })
    isOpen.resolve()
    await mayEnd.promise
  })
  await isOpen.promise
  let looks = 0
  await using client = await hookedClient(fixture.broker.bootstrap, (api) => {
    if (api !== 'ListTransactions') return
    if (++looks === 3) mayEnd.resolve()
    return { errorCode: 0, unknownStateFilters: [], transactionStates: [] }
  })
  await fixture.create({}, client).finally(mayEnd.resolve)
  await committed
  await fixture.deleteTopic('orders')
  await fixture.restore()
  assert.deepEqual(await valuesOf(fixture.client, 'orders'), ['a', 'b', 'committed'])
})

test('a topic that the user may not see or read fails the backup, unless it is excluded', async () => {
  await using fixture = await withOrders({
    settings: { ...AUTHORIZED, 'super.users': '', 'allow.everyone.if.no.acl.found': 'true' },
  })
  await fixture.createTopic({ name: 'secret' })
  const acl = {
    resourceType: 'topic',
    patternType: 'literal',
    resourceName: 'secret',
    host: '*',
    permission: 'allow',
    operation: 'read',
  } as const
  await createAcls(fixture.client, [{ ...acl, principal: 'User:other' }])
  await assert.rejects(fixture.create(), /lacks Describe on the topic secret/)
  assert.deepEqual(fixture.directory.ids(), [])
  await fixture.create({ exclude: ['secret'] })
  await assert.rejects(fixture.create({ topic: ['ordres'] }), /No topic matches ordres/)
})

test('runs cannot overlap, and an interrupted one leaves nothing', async () => {
  await using fixture = await withOrders()
  const stop = new AbortController()
  const first = fixture.create({ signal: stop.signal, onProgress: () => stop.abort(new Error('Interrupted')) })
  await assert.rejects(fixture.create(), /Another "ottla backup create" is writing/)
  await assert.rejects(first, /Interrupted/)
  assert.deepEqual(
    fixture.directory.disk.list(fixture.directory.path).map(({ name }) => name),
    ['.lock'],
  )
  await fixture.create()
})

test('another cluster cannot displace the backups', async () => {
  await using fixture = await withOrders()
  const { backup } = await fixture.create()
  await fixture.loseCluster()
  await assert.rejects(fixture.create({ keep: 1 }), /Use another directory/)
  assert.deepEqual(fixture.directory.ids(), [backup.id])
})

test('--keep spares a backup while it is being read, and neither counts nor removes a damaged one', async () => {
  await using fixture = await withOrders()
  const { directory } = fixture
  const next = async (keep?: number) => (await fixture.create({ keep })).backup.id
  const [first, second] = [await next(), await next()]
  rmSync(join(directory.pathOf(second), 'manifest.json'))
  const third = await next(2)
  assert.deepEqual(directory.ids(), [first, second, third])
  const reading = directory.beginReading(first, 'test')
  const fourth = await next(1)
  assert.deepEqual(directory.ids(), [first, second, fourth])
  await reading[Symbol.asyncDispose]()
  const fifth = await next(1)
  assert.deepEqual(directory.ids(), [second, fifth])
})

test("--keep removes neither a foreign directory nor another cluster's backup", async () => {
  await using fixture = await withOrders()
  const { directory } = fixture
  const { backup } = await fixture.create()
  const [foreign, other] = ['2020-01-01T00-00-00Z', '2020-01-02T00-00-00Z'] as const
  mkdirSync(directory.pathOf(foreign))
  mkdirSync(directory.incompletePath)
  directory.publish({ ...backup, id: other, clusterId: 'other' })
  const { id } = (await fixture.create({ keep: 1 })).backup
  assert.deepEqual(directory.ids(), [foreign, other, id])
  assert.equal(fixture.warnings.filter((text) => text.startsWith('--keep does not remove')).length, 2)
})

test('--keep lets no narrower or empty backup displace a full one', async () => {
  await using fixture = await withOrders()
  await fixture.createTopic({ name: 'mails' })
  await fixture.send('mails', ['x'])
  const next = async (selection = {}) => (await fixture.create({ keep: 1, ...selection })).backup.id
  const full = await next()
  for (const selection of [{ topic: ['mails'] }, { exclude: ['orders'] }]) {
    const narrow = await next(selection)
    assert.deepEqual(fixture.directory.ids(), [full, narrow])
  }
  await fixture.deleteTopic('mails')
  const last = await next()
  assert.deepEqual(fixture.directory.ids(), [last])
  await fixture.deleteTopic('orders')
  await next()
  const empty = await next()
  assert.deepEqual(fixture.directory.ids(), [last, empty])
})

test('any flipped byte is found by name, and the next backup does not inherit it', async () => {
  await using fixture = await withOrders()
  const { directory } = fixture
  const { backup } = await fixture.create()
  const [manifest, segment] = ['manifest.json', `orders-0/${'0'.repeat(20)}.log`].map((name) =>
    join(directory.pathOf(backup.id), name),
  )
  const flip = (path: string, at: number) => {
    const bytes = readFileSync(path)
    bytes[at]! ^= 1
    writeFileSync(path, bytes, { flag: 'r+' })
  }
  for (let at = 0; at < statSync(manifest!).size; at++) {
    flip(manifest!, at)
    assert.match(String(directory.read(backup.id)), /manifest\.json is damaged/)
    flip(manifest!, at)
  }
  // A batch's own checksum does not cover its base offset.
  flip(segment!, 7)
  directory.disk.setModified(segment!, 1000)
  assert.deepEqual(await problemsOf(fixture, backup), [`${segment} is damaged: its checksum is wrong`])
  assert.deepEqual(await problemsOf(fixture, (await fixture.create()).backup), [])
  rmSync(segment!)
  assert.deepEqual(await problemsOf(fixture, backup), [`${segment} is missing`])
})

test('the rate limit bounds the bytes of each second', async () => {
  await using fixture = await withOrders()
  await fixture.send('orders', Array(10).fill('x'.repeat(5000)))
  const { clock } = fixture.client.ports
  const startMs = clock.monotonicMs()
  await fixture.create({ rateMax: 400_000 })
  assert.ok(clock.monotonicMs() - startMs >= 200)
})
