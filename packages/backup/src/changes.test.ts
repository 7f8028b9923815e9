/** Tests what a run copies and reports when the cluster, or the previous backup, has changed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createPartitions, createTopics, deleteRecords, deleteTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { setError } from '@ottla/client/testing/intercepts.ts'
import type { ErrorName, RequestOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import { type Backup, bytesOf, damageOf, segmentPath } from './manifest.ts'
import { storedRows } from './testing/backup-fixture.ts'
import { endsOf, type SimulatedBackups, withBackups } from './testing/simulated-backups.ts'
import { batchAt } from './testing/written-backups.ts'

const offsetsOf = ({ groups }: Backup) =>
  groups[0]!.offsets
    .map(({ topic, offset }) => `${topic}=${offset}`)
    .sort()
    .join(' ')

/** Followers fetch too, and so does the check of permissions, which does not wait. */
function isCopy({ maxWaitMs, replicaState }: RequestOf<typeof Fetch>): boolean {
  return maxWaitMs > 0 && (replicaState?.replicaId ?? -1) < 0
}

/** Makes the change between the cut and the copy. */
function beforeCopy({ faults }: SimulatedBackups, change: () => Promise<unknown>): void {
  let changed: Promise<unknown> | undefined
  faults.on(Fetch, async (request, send) => {
    if (!isCopy(request)) return await send()
    changed ??= change()
    await changed
    return await send()
  })
}

type Change = (batches: Buffer[]) => Buffer[] | ErrorName

/** Replaces the batches of `a-0` in each response of a copy by others, or by an error. */
async function changeBatches({ faults, client }: SimulatedBackups, change: Change): Promise<void> {
  const { topicId } = await client.metadata.find('a', { timeoutMs: 0, autoCreate: false })
  faults.on(Fetch, async (request, send) => {
    const response = await send()
    const row = response.responses
      .find((one) => one.topicId === topicId)
      ?.partitions.find((one) => one.partitionIndex === 0)
    if (!isCopy(request) || !row?.records?.length) return response
    const changed = change([...batchesIn(row.records)])
    if (typeof changed === 'string') setError(row, changed)
    else Object.assign(row, { records: Buffer.concat(changed) })
    return response
  })
}

/** As if an unclean election had replaced the first four records. */
const replaced = (batches: Buffer[]) =>
  batches.map((batch) => (batchBaseOffset(batch, 0) === 0 ? batchAt(0, { count: 4 }) : batch))

/** Such as `kk-`: the key of each record in `a-0`, or `-` if it has none. */
const keysOf = ({ directory }: SimulatedBackups, backup: Backup) =>
  storedRows(directory, backup, 'a-0')
    .map(({ key }) => (key === 'null' ? '-' : key))
    .join('')

test(
  'a backup has its time, its selection, and its topics in order, and a pattern without a topic is a warning',
  withBackups(async ({ fill, create, time, warnings }) => {
    await fill('b', 'c', 'a')
    const selection = { topic: ['*', 'gone'], exclude: ['c'] }
    const nowMs = time.wallMs()
    const { backup, newBytes } = await create(selection)
    assert.deepEqual([backup.timeMs, backup.selection, newBytes], [nowMs, selection, bytesOf(backup.topics)])
    assert.deepEqual([endsOf(backup), warnings], ['a-0=4 a-1=4 b-0=4 b-1=4', ['No topic matches gone']])
    assert.deepEqual((await create({ topic: ['a'] })).notes.slice(0, -1), [])
  }),
)

test(
  'a run warns of a damaged manifest and of a name in the future, and continues the backup before them',
  withBackups(async ({ fill, create, disk, warnings }) => {
    await fill('a')
    await create()
    disk.makeDirectory('/backups/2999-01-01T00-00-00Z')
    const { backup, newBytes } = await create()
    assert.deepEqual([backup.id, newBytes], ['2999-01-01T00-00-01Z', 0])
    assert.match(warnings.join('\n'), /^.*manifest.json is missing\nThis machine's time is .*$/)
  }),
)

test(
  'a file of the previous backup is read only if its size or time has changed, and is shared only if it is intact',
  withBackups(async ({ fill, create, disk, directory, warnings }) => {
    await fill('a')
    let { backup } = await create()
    const afterChange = async (change: (bytes: Buffer) => Buffer, laterMs: number) => {
      const path = `${directory.pathOf(backup.id)}/${segmentPath('a-1', 0)}`
      const { modifiedMs } = disk.stat(path)!
      disk.replaceFile(path, change(disk.readFile(path)))
      disk.setModified(path, modifiedMs + laterMs)
      const created = await create()
      backup = created.backup
      return [created.newBytes / bytesOf(backup.topics), warnings.splice(0).length]
    }
    const flip = (bytes: Buffer) => bytes.fill(9, 0, 1)
    assert.deepEqual(await afterChange((bytes) => bytes, 1), [0, 0])
    assert.deepEqual(await afterChange((bytes) => bytes.subarray(1), 0), [0.5, 1])
    assert.deepEqual(await afterChange(flip, 1), [0.5, 1])
    assert.deepEqual(await afterChange(flip, 0), [0, 0])
    await disk.removeTree(`${directory.pathOf(backup.id)}/a-1`)
    assert.equal((await create()).newBytes, bytesOf(backup.topics) / 2)
  }),
)

test(
  'a recreated topic shares nothing, even if it has the same batches',
  withBackups(async ({ fill, create, recreate }) => {
    await fill('a')
    await create()
    await recreate('a')
    const { backup, newBytes, notes } = await create()
    assert.deepEqual([newBytes, notes.length], [bytesOf(backup.topics), 2])
    assert.match(notes[0]!, /^Recreated since the backup \S+: a$/)
  }),
)

test(
  'a log that was replaced since the last run is copied again and reported, and its groups keep their offsets',
  withBackups(async (site) => {
    await site.fill('a', 'b')
    await site.commit('billing', 'a0=2 b0=2')
    await site.create()
    await site.append('a', [5000])
    // The error causes a second pass.
    let responses = 0
    await changeBatches(site, (batches) => (++responses === 2 ? 'OFFSET_OUT_OF_RANGE' : replaced(batches)))
    const { backup, notes } = await site.create()
    assert.deepEqual([keysOf(site, backup), offsetsOf(backup), notes.length], ['kkkk-', 'a=2 b=2', 2])
    assert.match(notes[0]!, /^Truncated at the end since the backup \S+: a$/)
  }),
)

test(
  'a log that is replaced during the run rewinds its groups',
  withBackups(async (site) => {
    await site.fill('a', 'b')
    await site.commit('billing', 'a0=2 b0=2')
    await site.append('a', [5000])
    let pass = 0
    site.faults.on(ListOffsets, async ({ topics }, send, address) => {
      const response = await send()
      if (!address.startsWith('own')) return response
      const row = response.topics.find(({ name }) => name === 'a')!.partitions[0]!
      // The second cut finds a shorter log.
      if (topics[0]!.partitions[0]!.timestamp === -2) pass++
      else if (pass > 1) Object.assign(row, { offset: 4 })
      return response
    })
    beforeCopy(site, () => deleteRecords(site.client, [{ topic: 'b', partition: 1, beforeOffset: 4 }]))
    const { backup, notes } = await site.create()
    assert.deepEqual([endsOf(backup), offsetsOf(backup)], ['a-0=4 a-1=5 b-0=4 b-1=4', 'a=0 b=2'])
    assert.deepEqual(notes.slice(0, -1), ['Truncated at the start during this backup: b'])
  }),
)

test(
  'a later pass adds new topics, partitions and records, and drops the files of a deleted or recreated topic',
  withBackups(async (site) => {
    const { client, disk, directory } = site
    await site.fill('c', 'd', 'e')
    await site.commit('billing', 'c0=2 e0=2')
    let isChanged = false
    site.faults.on(Fetch, async (request, send, address) => {
      if (isChanged || !isCopy(request) || address.startsWith('own')) return await send()
      isChanged = true
      await site.time.sleep(1000)
      await deleteTopics(client, ['d'])
      await site.recreate('e')
      await site.fill('a')
      await site.append('c', [5000])
      await createPartitions(client, [{ name: 'c', total: 3 }])
      return await send()
    })
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), damageOf(backup)], ['a-0=4 a-1=4 c-0=5 c-1=5 c-2=0 e-0=4 e-1=4', []])
    assert.deepEqual([offsetsOf(backup), disk.list(`${directory.pathOf(backup.id)}/d-0`)], ['c=2 e=0', []])
    assert.deepEqual(site.warnings, [
      'The topic d was deleted during the backup',
      'The topic e was recreated during the backup',
    ])
  }),
)

test(
  'a compacted topic whose copy outlasts its tombstones is not continued',
  withBackups(async (site) => {
    const topics = { brief: ['compact', '5000'], long: ['compact', '9000'], plain: ['delete', '1'] }
    await using producer = new Producer(site.client)
    for (const [name, [policy, retentionMs]] of Object.entries(topics)) {
      await createTopics(site.client, [
        { name, configs: { 'cleanup.policy': policy!, 'delete.retention.ms': retentionMs! } },
      ])
      await producer.send(name, { key: 'k', value: 'v' })
    }
    await site.time.sleep(20_000)
    beforeCopy(site, () => site.time.sleep(5000))
    const { backup } = await site.create()
    assert.deepEqual(
      backup.topics.map(({ partitions }) => partitions[0]!.lastBatch?.lastOffset),
      [undefined, 0, 0],
    )
    assert.equal((await site.create()).newBytes, bytesOf(backup.topics) / 3)
  }),
)

test(
  'the deletion of the last or the only topic that is being copied delays the run only briefly',
  withBackups(async (site) => {
    await site.fill('a', 'b')
    for (const [deleted, ends] of [
      ['a', 'b-0=4 b-1=4'],
      ['b', ''],
    ] as const) {
      beforeCopy(site, () => deleteTopics(site.client, [deleted]))
      const startMs = site.time.monotonicMs()
      assert.equal(endsOf((await site.create()).backup), ends)
      assert.ok(site.time.monotonicMs() - startMs < 10_000)
    }
  }),
)

test(
  'a run reports what was deleted since the last one, and a file system without hard links, and --full shares nothing',
  withBackups(async ({ client, fill, create, disk, warnings }) => {
    await fill('a', 'b', 'c')
    const { id } = (await create()).backup
    await deleteRecords(client, [{ topic: 'a', partition: 1, beforeOffset: 1 }])
    await deleteTopics(client, ['b'])
    disk.failNext({ operation: 'create', path: `/backups/.incomplete/${segmentPath('c-0', 0)}`, code: 'EPERM' })
    assert.deepEqual((await create()).notes.slice(0, -1), [
      `Truncated at the start, by retention or delete-records, since the backup ${id}: a`,
      `Deleted since the backup ${id}: b`,
    ])
    assert.match(warnings.join(), /does not support hard links/)
    const { backup, newBytes } = await create({ full: true })
    assert.equal(newBytes, bytesOf(backup.topics))
  }),
)

test(
  'after a failed fetch, a log of the same length is copied again if its records are others',
  withBackups(async (site) => {
    await site.fill('a')
    await site.append('a', [5000])
    let responses = 0
    await changeBatches(site, (batches) => {
      if (++responses === 1) return batches.slice(0, 1)
      return responses === 2 ? 'OFFSET_OUT_OF_RANGE' : replaced(batches)
    })
    assert.equal(keysOf(site, (await site.create()).backup), 'kkkk-')
  }),
)

test(
  'an unchanged log that is emptied before its last batch is checked is empty in the backup',
  withBackups(async (site) => {
    await site.fill('a')
    await site.create()
    beforeCopy(site, () => deleteRecords(site.client, [{ topic: 'a', partition: 0, beforeOffset: 4 }]))
    assert.equal(keysOf(site, (await site.create()).backup), '')
  }),
)

for (const [where, removedOffset, keys] of [
  ['before', 0, 'bz'],
  ['at', 1, 'az'],
] as const) {
  test(
    `if compaction removes a record ${where} the end of the cut, the backup has the records after the cut`,
    withBackups(async (site) => {
      await createTopics(site.client, [{ name: 'a', configs: { 'cleanup.policy': 'compact' } }])
      await using producer = new Producer(site.client)
      for (const key of 'ab') await producer.send('a', { key, value: 'old' })
      let sent: Promise<unknown> | undefined
      site.faults.on(Fetch, async (request, send) => {
        if (!isCopy(request)) return await send()
        sent ??= producer.send('a', { key: 'z', value: 'new' })
        await sent
        const response = await send()
        const row = response.responses[0]?.partitions[0]
        const left = [...batchesIn(row?.records ?? Buffer.of())].filter(
          (one) => batchBaseOffset(one, 0) !== removedOffset,
        )
        Object.assign(row ?? {}, { records: Buffer.concat(left) })
        return response
      })
      assert.equal(keysOf(site, (await site.create()).backup), keys)
    }),
  )
}

test(
  'a topic that loses a partition during the run was recreated, even if the cluster has no topic ids to show that',
  withBackups(async (site) => {
    await site.fill('a')
    beforeCopy(site, () => {
      site.faults.on(Metadata, async (request, send) => {
        const response = await send()
        const topics = response.topics.map((one) => ({
          ...one,
          partitions: one.partitions.filter((row) => row.partitionIndex === 0),
        }))
        return request.topics === null ? { ...response, topics } : response
      })
      return deleteRecords(site.client, [{ topic: 'a', partition: 0, beforeOffset: 4 }])
    })
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), site.warnings], ['a-0=4', ['The topic a was recreated during the backup']])
  }),
)
