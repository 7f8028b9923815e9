/**
 * Upgrades from release a42e959d, which begins a transaction without a coordinator record. The archive contains the
 * files and metadata of one broker of that release, once after `kill -9` and once after a clean shutdown. Three
 * producers had committed "T1", and written "T2" with epoch 1 to the first of their topics:
 *
 * | transactional id | topics           | then                                                                                      |
 * | ---------------- | ---------------- | ----------------------------------------------------------------------------------------- |
 * | bank             | debit, credit    | nothing                                                                                   |
 * | idle             | idle             | nothing                                                                                   |
 * | overdue          | overdue, offline | T1's marker in `offline` failed. T2 timed out, and its abort marker in `overdue` failed too |
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { MemoryContent } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { BrokerFixture, batchOf, fetchOne, produceRequest } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const BANK = { transactionalId: 'bank', producerId: 1_700_000_000_022, producerEpoch: 1 }
const IDLE = { transactionalId: 'idle', producerId: 1_700_000_000_023, producerEpoch: 1 }
const OVERDUE = { transactionalId: 'overdue', producerId: 1_700_000_000_020, producerEpoch: 1 }

async function upgraded(shutdown: 'killed' | 'stopped'): Promise<BrokerFixture> {
  const archive = readFileSync(new URL('../testing/unrecorded-transactions.json.gz', import.meta.url))
  const { wallMs, files, entries, revision, leaseEpoch } = JSON.parse(String(gunzipSync(archive)))[shutdown]
  const time = new FakeTime({ wallMs })
  const disk = new MemoryDisk({ clock: time })
  for (const [path, base64] of Object.entries<string | null>(files)) {
    if (base64 === null) disk.makeDirectory(path)
    else disk.replaceFile(path, Buffer.from(base64, 'base64'))
  }
  const content = { revision, leaseEpoch, entries: new Map(entries), history: [] } as MemoryContent
  const fixture = await BrokerFixture.start({ time, disk, content })
  await time.run(1_000)
  return fixture
}

async function commit(client: RawClient, producer: typeof BANK): Promise<string> {
  return errorName((await client.request(EndTxn, 5, { ...producer, committed: true })).errorCode)
}

/** Whether a transaction is open, and the first offsets of aborted ones. T1 is at offset 0, and T2 at offset 2. */
async function stateOf(client: RawClient, topic: string) {
  const { lastStableOffset, highWatermark, abortedTransactions } = await fetchOne(client, { isolationLevel: 1, topic })
  return {
    isOpen: lastStableOffset < highWatermark,
    aborted: abortedTransactions?.map(({ firstOffset }) => firstOffset),
  }
}

for (const shutdown of ['killed', 'stopped'] as const) {
  test(`a transaction without a coordinator record can be committed in all partitions (${shutdown})`, async () => {
    await using fixture = await upgraded(shutdown)
    const client = await fixture.connect()
    assert.equal((await stateOf(client, 'debit')).isOpen, true)
    const { transactionalId, ...identity } = BANK
    const records = batchOf({ ...identity, baseSequence: 0, transactional: true })
    const { responses } = await client.request(Produce, 12, {
      ...produceRequest(records, { topic: 'credit' }),
      transactionalId,
    })
    assert.equal(responses[0]!.partitionResponses[0]!.errorCode, 0)
    assert.equal(await commit(client, BANK), 'NONE')
    await fixture.time.run(50)
    for (const topic of ['debit', 'credit'])
      assert.deepEqual(await stateOf(client, topic), { isOpen: false, aborted: [] })
  })

  test(`a transaction without a coordinator record times out if its producer does not return (${shutdown})`, async () => {
    await using fixture = await upgraded(shutdown)
    const client = await fixture.connect()
    await fixture.time.run(75_000)
    assert.deepEqual(await stateOf(client, 'idle'), { isOpen: false, aborted: [2] })
    assert.equal(await commit(client, IDLE), 'PRODUCER_FENCED')
  })

  test(`a timed-out transaction without a coordinator record is aborted, and the previous transaction is committed (${shutdown})`, async () => {
    await using fixture = await upgraded(shutdown)
    const client = await fixture.connect()
    assert.deepEqual(await stateOf(client, 'overdue'), { isOpen: false, aborted: [2] })
    assert.deepEqual(await stateOf(client, 'offline'), { isOpen: false, aborted: [] })
    assert.equal(await commit(client, OVERDUE), 'PRODUCER_FENCED')
  })
}
