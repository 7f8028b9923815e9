import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Producer } from '@ottla/client/producer'
import { BatchBuilder, buildEndTransactionBatch } from '@ottla/protocol/records'
import type { Backup } from './manifest.ts'
import { schemaIdsIn, schemaIdsOf } from './schema-ids.ts'
import { withBackups } from './testing/simulated-backups.ts'
import { batchAt } from './testing/written-backups.ts'

const GUID = 'ab'.repeat(16)
const withId = (id: number) => Buffer.from([0, 0, 0, id >> 8, id & 255, 7])
const recorded = ({ topics }: Backup) =>
  topics.at(-1)!.partitions.map(({ segments }) => segments.map(({ schemaIds }) => schemaIds?.length))

test('a batch has the ids of its keys, values and headers, up to a malformed record', () => {
  const builder = new BatchBuilder()
  const headers = [{ key: '__value_schema_id', value: Buffer.from(`01${GUID}`, 'hex') }]
  builder.append({ timestampMs: 1, key: withId(1), value: withId(2) })
  builder.append({ timestampMs: 1, key: 'text', value: withId(3), headers })
  builder.append({ timestampMs: 1, key: null, value: withId(2) })
  const batch = Buffer.from(builder.build({ baseOffset: 0, leaderEpoch: 0 }))
  assert.deepEqual(schemaIdsIn(batch), [1, 2, GUID])
  const recordCountAt = 57
  batch.writeInt32BE(4, recordCountAt)
  assert.deepEqual(schemaIdsIn(batch), [1, 2, GUID])
})

test("a transaction's marker has no id, although its value begins like one", () => {
  const marker = { producerId: 1, producerEpoch: 0, coordinatorEpoch: 256, commit: true, timestampMs: 1 }
  assert.deepEqual(schemaIdsIn(buildEndTransactionBatch(marker)), [])
})

test(
  "a topic's ids come from the manifest, or from the files of a cluster without schemas, or with too many candidates",
  withBackups(async ({ client, fill, create, directory, disk, signal }) => {
    await fill('a')
    await using producer = new Producer(client, { compression: 'lz4' })
    const send = (partition: number, ids: number[]) =>
      producer.sendBatch(
        'a',
        ids.map((id) => ({ partition, value: withId(id) })),
      )
    const among = new Set([1, 2, 3, 4, 300])
    const idsOf = async (backup: Backup, options = {}) => [
      ...(await schemaIdsOf(directory, backup, { topic: backup.topics.at(-1)!, among, signal, ...options })),
    ]
    await send(0, [1, 9])
    await create()
    await fill('_schemas')
    await send(0, [2, ...Array.from({ length: 99 }, (_, i) => 400 + i)])
    await send(
      1,
      Array.from({ length: 101 }, (_, i) => 200 + i),
    )
    const { backup } = await create()
    assert.deepEqual(recorded(backup), [
      [undefined, 100],
      [undefined, undefined],
    ])
    disk.remove(`${directory.pathOf(backup.id)}/a-0/${'6'.padStart(20, '0')}.log`)
    assert.deepEqual(await idsOf(backup), [1, 2, 300])
    await assert.rejects(idsOf(backup, { signal: AbortSignal.abort(new Error('Stopped')) }), /Stopped/)
  }),
)

test('an error that is not about the records is passed on', () => {
  assert.throws(() => schemaIdsIn(Object.assign(batchAt(0), { subarray: () => assert.fail('A bug') })), /A bug/)
})
