/**
 * Tests `ottla bucket` with a directory as the object store: its output, its exit codes, and the inputs that it
 * rejects.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics, deleteTopics, listOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { OTTLA } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

function startOn(objects: string, dataDir: string, more: readonly string[] = []): Promise<BrokerProcess> {
  mkdirSync(objects, { recursive: true })
  const settings = [
    'remote.log.storage.system.enable=true',
    `object.store=file://${objects}`,
    'remote.log.manager.task.interval.ms=100',
    ...more,
  ]
  return BrokerProcess.start({ dataDir, args: settings.flatMap((setting) => ['--set', setting]) })
}

/** Creates the topic `orders`, with one uploaded object for each of the offsets 0 to 3. */
async function fill(directory: TempDirectory): Promise<void> {
  await using broker = await startOn(directory.of('old'), directory.of('old-data'))
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [
    { name: 'orders', configs: { 'remote.storage.enable': 'true', 'segment.bytes': '1048576' } },
  ])
  await using producer = new Producer(client)
  for (let at = 0; at < 5; at++) await producer.send('orders', { value: `${at}`.padEnd(600_000) })
  await waitUntil('the uploads', async () => {
    const [manifest, descriptor] = ['*/manifest.ndjson', 'topic.json'].map(
      (name) => globSync(directory.of(`old/*/*/${name}`))[0],
    )
    const isDone =
      descriptor !== undefined && manifest !== undefined && readFileSync(manifest, 'utf8').includes('"segments":4')
    return isDone ? { found: true } : { missing: 'segments' }
  })
}

test('verifies, rebuilds and attaches a damaged object store that lacks topic names', async () => {
  using directory = new TempDirectory('bucket')
  await fill(directory)
  await using broker = await startOn(directory.of('new'), directory.of('new-data'))
  const [ottla, offline] = [ottlaAt(broker.bootstrap), ottlaAt(null)]
  const [old, store] = [`file://${directory.of('old')}`, `file://${directory.of('new')}`]
  const attach = ['bucket', 'attach', store, '--from', old]
  const files = (pattern: string): string[] => globSync(directory.of(`old/*/*/${pattern}`)).sort()
  const [{ name, topicId, clusterId }] = JSON.parse(await offline(['bucket', 'list', old, '--json']))
  assert.equal(name, 'orders')
  await offline(['bucket', 'verify', 'old'], { code: 2 })
  await offline(['bucket', 'verify', store], { code: 4 })
  await offline(['bucket', 'verify', old, '--topic', 'other'], { code: 4 })

  await ottla(['topic', 'create', 'orders'])
  assert.match(await ottla(attach, { code: 5 }), /already has a different topic named "orders"/)
  assert.match(await ottla([...attach, '--topic', 'orders', '--as', 'copy', '--dry-run']), /^copy: would be attached/)
  assert.deepEqual(globSync(directory.of('new/*/*/attach.json')), [])

  for (const path of [...files('0/manifest.ndjson'), ...files('topic.json')]) rmSync(path)
  assert.match(await offline(['bucket', 'verify', old], { code: 1 }), /offsets 0 to 3: the manifest is missing/)
  const [quarantined] = JSON.parse(await offline(['bucket', 'quarantine', old, '--json']))
  assert.deepEqual([quarantined.startOffset, quarantined.endOffset], [0, 1])
  assert.match(await offline(['bucket', 'rebuild', old]), /^Rebuilt .*-0: 4 segments, offsets 0 to 3\n$/)
  assert.match(await offline(['bucket', 'verify', old, '--deep']), /4 segments, .*: 0 problems/)

  rmSync(files('0/*.segment')[1]!)
  assert.match(
    await offline(['bucket', 'verify', old], { code: 1 }),
    /^missing: .*offsets 1 to 1: .*\n.*\n.*--skip-lost/,
  )
  await offline(['bucket', 'rebuild', old], { code: 1 })
  assert.match(await ottla(attach, { code: 1 }), /no names for these topic ids/)
  await ottla([...attach, '--topic', topicId, '--as', 'copy'], { code: 2 })
  const named = [...attach, '--cluster', clusterId, '--topic', topicId, '--as', 'copy', '--partitions', '1']
  assert.match(await ottla(named, { code: 1 }), /offsets 1 to 1 are missing from the object store/)
  assert.match(await ottla([...named, '--skip-lost']), /offsets 0 to 3, .*; lost: offsets 1 to 1/)
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const read = async (topic: string) => (await readValues(client, topic)).map((value) => value.trimEnd())
  assert.deepEqual(await read('copy'), ['0', '2', '3'])
  assert.match(await ottla(named), /^copy: already attached, 1 partition\n {2}partition 0: offsets 0 to 3/)

  assert.match(await ottla(['bucket', 'attach', store], { code: 4 }), /only those of cluster .*Check that --bootstrap/)

  const key = globSync('*/*/0/*.segment', { cwd: directory.of('new') }).sort()[2]!
  await ottla(['bucket', 'restore', store, `${key}x`, '--as', 'one'], { code: 4 })
  await ottla(['bucket', 'restore', store, key, '--as', 'one'])
  assert.deepEqual(await read('one'), ['2'])

  // An existing topic is not considered attached while its leader cannot find its records.
  for (const path of globSync(directory.of('new/*/*/0/manifest.ndjson'))) writeFileSync(path, '{')
  assert.match(await ottla(named, { code: 1 }), /Cannot attach topic "copy": Cannot read .*manifest/)
})

test('bucket rebuild --discard-from quarantines the end of one manifest, and a later rebuild does not list it again', async () => {
  using directory = new TempDirectory('bucket')
  await fill(directory)
  const [offline, old] = [ottlaAt(null), `file://${directory.of('old')}`]
  const rebuild = ['bucket', 'rebuild', old, '--topic', 'orders']
  const discard = (offset: string, partition = '0') => [...rebuild, '--partition', partition, '--discard-from', offset]
  assert.match(await offline([...rebuild, '--discard-from', '2'], { code: 2 }), /requires --partition/)
  assert.match(await offline(discard('2', '7'), { code: 1 }), /no objects for partition 7/)
  assert.match(await offline(discard('4'), { code: 1 }), /ends at offset 4/)
  assert.match(await offline([...discard('1'), '--dry-run']), /^Would rebuild orders-0: 1 segment/)
  // After a recovery drill, the bucket has a second cluster with the same topic.
  const [{ clusterId }] = JSON.parse(await offline(['bucket', 'list', old, '--json']))
  const drill = directory.of(`old/${'d'.repeat(21)}A`)
  cpSync(directory.of(`old/${clusterId}`), drill, { recursive: true })
  assert.match(await offline(discard('2'), { code: 2 }), /Select one with --cluster/)
  rmSync(drill, { recursive: true })
  assert.match(
    await offline([...discard('2'), '--cluster', clusterId]),
    /^Rebuilt orders-0: 2 segments, offsets 0 to 1/,
  )
  assert.match(await offline(rebuild), /^No manifest needs/)
  const quarantined = JSON.parse(await offline(['bucket', 'quarantine', old, '--json']))
  assert.partialDeepStrictEqual(quarantined, [{ kind: 'conflict', startOffset: 2, endOffset: 4 }])
})

test('bucket attach does not report success if it leaves records behind, and names the partitions without objects', async () => {
  using directory = new TempDirectory('bucket')
  await fill(directory)
  await using broker = await startOn(directory.of('new'), directory.of('new-data'))
  const [ottla, old] = [ottlaAt(broker.bootstrap), `file://${directory.of('old')}`]
  const attach = ['bucket', 'attach', `file://${directory.of('new')}`, '--from', old]
  const [path] = globSync(directory.of('old/*/*/topic.json')) as [string]
  const descriptor = JSON.parse(readFileSync(path, 'utf8'))
  writeFileSync(path, JSON.stringify({ ...descriptor, state: 'removed' }))
  assert.match(await ottla(attach, { code: 4 }), /has no active topics/)

  writeFileSync(path, JSON.stringify({ ...descriptor, partitions: 3 }))
  assert.match(await ottlaAt(null)(['bucket', 'verify', old]), /^orders: no objects for partitions 1, 2/)
  const segment = globSync(directory.of('old/*/*/0/*.segment')).sort()[1]!
  const content = readFileSync(segment)
  rmSync(segment)
  const given = ['--config', 'retention.ms=3600000']
  assert.match(await ottla([...attach, ...given, '--skip-lost']), /no objects for partitions 1, 2/)
  writeFileSync(path, JSON.stringify({ ...descriptor, partitions: 4 }))
  assert.match(await ottla([...attach, ...given]), /already attached, 3 partitions\n.*lost: offsets 1 to 1/)
  assert.match(await ottla([...attach, '--config', 'retention.ms=-1'], { code: 1 }), /without retention.ms=-1/)
  writeFileSync(segment, content)
  assert.match(await ottla(attach, { code: 1 }), /without offsets 1 to 1 of partition 0/)

  // The loss of one partition does not hide the growth of another.
  renameSync(dirname(segment), `${dirname(path)}/1`)
  assert.match(await ottla(attach, { code: 1 }), /without offsets 0 to 3 of partition 1/)
})

test('bucket attach creates no topic until its last partition is copied, and does not change the source', async () => {
  using directory = new TempDirectory('bucket')
  await fill(directory)
  await using broker = await startOn(directory.of('new'), directory.of('new-data'))
  const ottla = ottlaAt(broker.bootstrap)
  const attach = ['bucket', 'attach', `file://${directory.of('new')}`, '--from', `file://${directory.of('old')}`]
  const [first] = globSync(directory.of('old/*/*/0')) as [string]
  cpSync(first, `${dirname(first)}/1`, { recursive: true })
  const source = () =>
    globSync(directory.of('old/**/*.*'))
      .sort()
      .map((path) => [path, hash('sha256', readFileSync(path))])
  const before = source()
  const last = globSync(directory.of('old/*/*/1/*.segment')).sort().at(-1)!
  const content = readFileSync(last)
  writeFileSync(last, Buffer.from(content).fill('x', 1000, 1001))
  assert.match(await ottla(attach, { code: 1 }), /the batch at byte 0 is corrupt/)
  assert.equal(globSync(directory.of('new/*/*/0/*.segment')).length, 4)
  await ottla(['topic', 'describe', 'orders'], { code: 4 })

  writeFileSync(last, content)
  assert.match(await ottla(attach), /^orders: attached, 2 partitions/)
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const values = (await readValues(client, 'orders')).map((value) => value.trimEnd())
  assert.equal(values.sort().join(''), '00112233')
  assert.deepEqual(source(), before)
})

test('retrying bucket attach restores the start offset of an empty partition, and does not reuse the id of a deleted topic', async () => {
  using directory = new TempDirectory('bucket')
  const folder = directory.of(`old/lost/${'A'.repeat(22)}/0`)
  mkdirSync(folder, { recursive: true })
  const manifest = { version: 1, write: 'w', leaderEpoch: 0, startOffset: 4, segments: 0 }
  writeFileSync(`${folder}/manifest.ndjson`, `${JSON.stringify(manifest)}\n`)
  await using broker = await startOn(directory.of('new'), directory.of('new-data'), [
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found=true',
  ])
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const ottla = ottlaAt(broker.bootstrap)
  const stores = [`file://${directory.of('new')}`, '--from', `file://${directory.of('old')}`]
  const attach = ['bucket', 'attach', ...stores, '--topic', 'A'.repeat(22), '--as', 'empty', '--partitions', '1']
  await ottla(['acl', 'add', 'User:ANONYMOUS', '--topic', 'empty', '--allow', 'create,describe'])
  assert.match(await ottla(attach, { code: 6 }), /Cannot delete records of "empty-0"/)
  assert.match(await ottla([...attach, '--dry-run']), /already attached/)
  await ottla(['acl', 'remove', 'User:ANONYMOUS'])
  assert.match(await ottla(attach), /already attached.*\n.*no records, next offset 4/)
  const [start] = await listOffsets(client, [{ topic: 'empty', partition: 0, at: 'beginning' }])
  assert.equal(start!.offset, 4)

  // A topic that is left over from a recovery drill lacks the offsets that the source has added since.
  writeFileSync(`${folder}/manifest.ndjson`, `${JSON.stringify({ ...manifest, startOffset: 9 })}\n`)
  assert.match(await ottla(attach, { code: 1 }), /without offsets 4 to 8 of partition 0/)

  // Simulate a topic that was deleted before the controller wrote its descriptor, and whose objects have not been swept
  // yet.
  const [origin] = globSync(directory.of('new/*/*/attach.json')) as [string]
  const content = readFileSync(origin)
  await deleteTopics(client, ['empty'])
  await waitUntil('the sweep', async () => (existsSync(dirname(origin)) ? { missing: 'deletion' } : { found: true }))
  mkdirSync(dirname(origin), { recursive: true })
  writeFileSync(origin, content)
  await ottla(attach)
  assert.equal(existsSync(`${dirname(origin)}/0`), false)
})

test('a restored broker uploads nothing until the command in its log has claimed the bucket', async () => {
  using directory = new TempDirectory('bucket')
  const [objects, offline] = [directory.of('old'), ottlaAt(null)]
  await fill(directory)
  cpSync(directory.of('old-data'), directory.of('backup'), { recursive: true, preserveTimestamps: true })
  const owner = (): string => readFileSync(globSync(`${objects}/leases/*`)[0]!, 'utf8')
  const before = owner()
  {
    await using _original = await startOn(objects, directory.of('old-data'))
    await waitUntil('a renewal', async () => (owner() === before ? { missing: 'renewal' } : { found: true }))
  }
  await using restored = await startOn(objects, directory.of('backup'))
  const options = await waitUntil('the remedy', async () => {
    const [, found] =
      /ottla bucket claim STORE (--cluster [\w-]+ --position [\w:-]+)/.exec(restored.logLines.join()) ?? []
    return found === undefined ? { missing: 'remedy' } : { found: found.split(' ') }
  })
  await using client = await openClient({ bootstrap: restored.bootstrap })
  await using producer = new Producer(client)
  await producer.send('orders', { value: '5'.padEnd(600_000) })
  const segments = (): number => globSync(`${objects}/*/*/0/*.segment`).length
  assert.equal(segments(), 4)
  const claim = ['bucket', 'claim', `file://${objects}`]
  assert.match(await offline([...claim, '--cluster', 'other'], { code: 1 }), /has never written/)
  await offline([...claim, ...options.slice(0, 3), '17'], { code: 2 })
  assert.match(await offline([...claim, ...options]), /^Claimed/)
  await waitUntil('the upload', async () => (segments() === 5 ? { found: true } : { missing: 'segment' }))
  assert.equal((await readValues(client, 'orders')).length, 6)
})

test('a broker with an empty store is not in sync until the command in its log has initialized the store', async () => {
  using directory = new TempDirectory('bucket')
  const [other, data, offline] = [directory.of('other'), directory.of('data'), ottlaAt(null)]
  const start = (objects: string) => {
    mkdirSync(objects, { recursive: true })
    const settings = ['remote.log.storage.system.enable=true', `object.store=file://${objects}`]
    const args = ['--http', '127.0.0.1:0', ...settings.flatMap((one) => ['--set', one])]
    return BrokerProcess.start({ dataDir: data, args })
  }
  const inSync = (broker: BrokerProcess, wanted: RegExp) =>
    waitUntil(`${wanted}`, async () => {
      const response = await fetch(`${broker.httpUrl}/in-sync`)
      const text = `${response.status} ${await response.text()}`
      return wanted.test(text) ? { found: true } : { missing: text }
    })
  const verify = ['bucket', 'verify', `file://${directory.of('objects')}`]
  {
    await using first = await start(directory.of('objects'))
    await using client = await openClient({ bootstrap: first.bootstrap })
    const configs = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }
    await createTopics(client, [{ name: 'logs', partitions: 1, configs }])
    await using producer = new Producer(client)
    await producer.send('logs', { value: 'v' })
    const descriptors = `${directory.of('objects')}/*/*/topic.json`
    await waitUntil('the descriptor', async () =>
      globSync(descriptors).length > 0 ? { found: true } : { missing: 'it' },
    )
  }
  rmSync(`${directory.of('objects')}/diskless`, { recursive: true })
  assert.match(await offline(verify), /^logs: the unmerged records of 1 partition were not checked/m)
  const found = spawnSync(OTTLA, [...verify, '--log-dir', data], { encoding: 'utf8' })
  assert.equal(found.status, 1)
  assert.match(found.stdout, /missing: logs-0, offsets 0 to 0: the shared object does not exist/)
  await using broker = await start(other)
  await inSync(broker, /^503 object.store is "file:.*other", .* The cluster uses "file:.*objects"/)
  assert.deepEqual(globSync(`${other}/*`), [])
  const options = await waitUntil('the remedy', async () => {
    const [, logged] = /ottla bucket claim STORE (--cluster [\w-]+ --initialize)/.exec(broker.logLines.join()) ?? []
    return logged === undefined ? { missing: 'remedy' } : { found: logged.split(' ') }
  })
  const claim = ['bucket', 'claim', `file://${other}`, ...options]
  assert.match(await offline(claim), /^Initialized/)
  await inSync(broker, /^200/)
  assert.match(await offline(claim, { code: 1 }), /already initialized/)
})
