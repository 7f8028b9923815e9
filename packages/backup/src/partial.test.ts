/** Tests that one partition or coordinator that cannot be read costs only itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteRecords, describeTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { type ErrorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import { type Backup, damageOf, MANIFEST_NAME } from './manifest.ts'
import { endsOf, type SimulatedBackups, withBackups } from './testing/simulated-backups.ts'

type Row = ResponseOf<typeof Fetch>['responses'][number]['partitions'][number]

/** The topics `a` and `b` have four records in each partition, and `a` has two more in a second batch. */
async function fillTwo({ fill, append }: SimulatedBackups): Promise<void> {
  await fill('a', 'b')
  await append('a', [5000, 6000])
}

/** Changes each response for `a-1`. */
async function onFetch({ client, faults }: SimulatedBackups, change: (row: Row) => void): Promise<void> {
  const { topicId } = (await describeTopics(client, ['a']))[0]!
  faults.on(Fetch, async (_, send) => {
    const response = await send()
    const row = response.responses
      .find((one) => one.topicId === topicId)
      ?.partitions.find((one) => one.partitionIndex === 1)
    if (row !== undefined) change(row)
    return response
  })
}

function corrupt({ records }: Row): void {
  for (const batch of batchesIn(records ?? Buffer.alloc(0)))
    if (batchBaseOffset(batch, 0) === 4) batch[batch.length - 2]! ^= 1
}

test(
  'a corrupt batch costs only the rest of its partition, and the backup is whole again after the repair',
  withBackups(async (site) => {
    const { create, directory, disk } = site
    const formatOf = ({ id }: Backup) =>
      JSON.parse(`${disk.readFile(`${directory.pathOf(id)}/${MANIFEST_NAME}`)}`).format
    await fillTwo(site)
    await site.commit('billing', 'a0=5 a1=5')
    await onFetch(site, corrupt)
    for (const _night of [1, 2]) {
      const { backup } = await create()
      assert.deepEqual(directory.read(backup.id), JSON.parse(JSON.stringify(backup)))
      assert.deepEqual([endsOf(backup), formatOf(backup)], ['a-0=6 a-1=4 b-0=4 b-1=4', 2])
      assert.match(damageOf(backup).join('\n'), /^a-1: Cannot read the batch at offset 4 .*$/)
      assert.deepEqual(backup.groups[0]!.offsets.map(({ offset }) => offset).sort(), [4, 5])
    }
    site.faults.clear()
    const { backup } = await create()
    assert.deepEqual([endsOf(backup), damageOf(backup), formatOf(backup)], ['a-0=6 a-1=6 b-0=4 b-1=4', [], 1])
  }),
)

test(
  '--keep does not count a partial backup, and removes it like any other',
  withBackups(async (site) => {
    await fillTwo(site)
    const next = async () => (await site.create({ keep: 2 })).backup.id
    const ids = [await next(), await next()]
    await onFetch(site, corrupt)
    ids.push(await next(), await next(), await next())
    assert.deepEqual(site.directory.ids(), ids)
    assert.equal(endsOf(site.directory.read(ids[4]!) as Backup), 'a-0=6 a-1=6 b-0=4 b-1=4')
    site.faults.clear()
    ids.push(await next())
    assert.deepEqual(site.directory.ids(), ids.slice(1))
    ids.push(await next())
    assert.deepEqual([site.directory.ids(), site.warnings], [ids.slice(-2), []])
  }),
)

const failing = (name: ErrorName) => (row: Row) => setError(row, name)

for (const [name, reason] of [
  ['CORRUPT_MESSAGE', /^a-1: .*CORRUPT_MESSAGE$/],
  ['KAFKA_STORAGE_ERROR', /^a-1: No records have arrived for 60 s.*$/],
] as const) {
  test(
    `a lasting ${name} makes the backup partial, and a passing one does not`,
    withBackups(async (site) => {
      await fillTwo(site)
      await onFetch(site, failing(name))
      const { backup } = await site.create()
      assert.equal(endsOf(backup), 'a-0=6 a-1=0 b-0=4 b-1=4')
      assert.match(damageOf(backup).join('\n'), reason)
      site.time.after(20_000, () => site.faults.clear())
      assert.deepEqual(damageOf((await site.create()).backup), [])
    }),
  )
}

test(
  'a permission that is revoked, or the loss of the whole cluster, fails the run',
  withBackups(async (site) => {
    await fillTwo(site)
    await onFetch(site, failing('TOPIC_AUTHORIZATION_FAILED'))
    await assert.rejects(site.create(), /TOPIC_AUTHORIZATION_FAILED/)
    site.faults.on(Fetch, () => {
      site.faults.reject(Metadata)
      return Promise.reject(new ProtocolError('REQUEST_TIMED_OUT'))
    })
    await assert.rejects(site.create(), /planted/)
    assert.deepEqual(site.directory.ids(), [])
  }),
)

test(
  'a partition without a leader keeps the records of the previous backup',
  withBackups(async (site) => {
    await site.fill('a')
    await site.create()
    await site.append('a', [5000])
    await site.fill('b')
    await deleteRecords(site.client, [{ topic: 'b', partition: 1, beforeOffset: 1 }])
    site.faults.on(ListOffsets, async (_, send, address) => {
      const response = await send()
      if (address.startsWith('other'))
        for (const { partitions } of response.topics) setError(partitions[0], 'LEADER_NOT_AVAILABLE')
      return response
    })
    const { backup, notes } = await site.create()
    assert.deepEqual([endsOf(backup), notes.length], ['a-0=5 a-1=4 b-0=4 b-1=0', 1])
    assert.match(damageOf(backup).join('\n'), /^a-1: .*LEADER_NOT_AVAILABLE\nb-1: .*LEADER_NOT_AVAILABLE$/)
    site.faults.clear()
    const next = await site.create()
    assert.deepEqual([endsOf(next.backup), next.notes.length], ['a-0=5 a-1=5 b-0=4 b-1=4', 1])
  }),
)

test(
  'a stopped broker costs only its partitions',
  withBackups(async (site) => {
    await site.fill('a')
    await site.stopSecond()
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), damageOf(backup)], ['a-0=4 a-1=0', ['a-1: Partition "a-1" has no leader']])
  }),
)

test(
  'an error of the cut that belongs to no partition fails the run',
  withBackups(async (site) => {
    await site.fill('a')
    site.faults.once(ListOffsets, () => Promise.reject(new Error('planted')))
    await assert.rejects(site.create(), /planted/)
  }),
)

test(
  'a transaction that may have been committed marks only its partition, whose records are copied',
  withBackups(async (site) => {
    await site.fill('a')
    await using producer = new Producer(site.client, { transactionalId: 'shop', transactionTimeoutMs: 300_000 })
    site.faults.on(ListTransactions, async (_, send) => ({ ...(await send()), transactionStates: [] }))
    await producer.transaction(async (transaction) => {
      await transaction.send('a', { partition: 1, value: 'open' })
      const { backup } = await site.create()
      assert.equal(endsOf(backup), 'a-0=4 a-1=5')
      assert.match(damageOf(backup).join('\n'), /^a-1: A transaction has been open for 75 s.*$/)
    })
  }),
)

test(
  'a partition whose records are always deleted before they are copied is marked',
  withBackups(async (site) => {
    await fillTwo(site)
    let passes = 0
    await onFetch(site, (row) => {
      passes++
      setError(row, 'OFFSET_OUT_OF_RANGE')
    })
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), passes], ['a-0=6 a-1=0 b-0=4 b-1=4', 20])
    assert.match(damageOf(backup).join('\n'), /^a-1: The cluster removes its records faster.*$/)
  }),
)

for (const name of ['__consumer_offsets', '__share_group_state']) {
  test(
    `a partition of ${name} without a leader marks the groups`,
    withBackups(async (site) => {
      await site.fill('a')
      await createTopics(site.client, [{ name, partitions: 1 }])
      await site.commit('billing', 'a0=1')
      site.faults.on(Metadata, async (request, send) => {
        const response = await send()
        const row = response.topics.find((topic) => topic.name === name)?.partitions[0]
        if (request.topics === null) Object.assign(row!, { leaderId: -1 })
        return response
      })
      const { backup } = await site.create()
      assert.deepEqual([endsOf(backup), damageOf(backup)], ['a-0=4 a-1=4', [`Some groups: No broker leads ${name}-0`]])
      assert.deepEqual([backup.groups.map(({ groupId }) => groupId), site.warnings], [['billing'], []])
    }),
  )
}

test(
  'a group that cannot be read is named, but a missing permission fails the run',
  withBackups(async (site) => {
    await site.fill('a')
    for (const group of ['billing', 'mails']) await site.commit(group, 'a0=1')
    const failBilling = (name: ErrorName) =>
      site.faults.on(OffsetFetch, async (_, send) => {
        const response = await send()
        setError(
          response.groups.find(({ groupId }) => groupId === 'billing'),
          name,
        )
        return response
      })
    failBilling('COORDINATOR_LOAD_IN_PROGRESS')
    const { backup } = await site.create()
    assert.deepEqual(
      backup.groups.map(({ groupId }) => groupId),
      ['mails'],
    )
    assert.match(damageOf(backup).join('\n'), /^The group billing: .*$/)
    failBilling('GROUP_AUTHORIZATION_FAILED')
    await assert.rejects(site.create(), { error: 'GROUP_AUTHORIZATION_FAILED' })
    site.faults.reject(OffsetFetch)
    await assert.rejects(site.create(), /planted/)
  }),
)
