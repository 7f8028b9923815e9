import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Partition } from '../../partition/partition.ts'
import { LeaderTransactions, type TransactionalWrite } from './leader-transactions.ts'

test('a delayed batch cannot reopen a transaction that a newer coordinator has ended', async () => {
  let coordinatorEpoch = 3
  const transactions = new LeaderTransactions({
    // Simulate a stale coordinator that has not detected the failover, and still confirms the transaction.
    addPartitionsManager: { send: async () => 'NONE' },
    isKnownIn: () => true,
    coordinatorEpochOf: () => coordinatorEpoch,
    timers: new FakeTime({ wallMs: 0 }),
    settings: () => ({ verifies: true, retryMs: 20, retryMsMax: 100 }),
  })
  const guard = {}
  const partition = {
    topicName: 't',
    index: 0,
    transactions: { markerEpochOf: () => 4, guard: () => guard },
  } as unknown as Partition
  const delayed: TransactionalWrite = {
    transactionalId: 'app',
    producerId: 7,
    epoch: 0,
    baseSequence: 3,
    protocol: 'added',
  }
  assert.equal(transactions.addOrVerifyAtOnce(partition, delayed), null)
  await assert.rejects(transactions.addOrVerify(partition, delayed), { error: 'COORDINATOR_NOT_AVAILABLE' })
  coordinatorEpoch = 4
  assert.equal(transactions.addOrVerifyAtOnce(partition, delayed), guard)
  assert.equal(await transactions.addOrVerify(partition, delayed), guard)
})
