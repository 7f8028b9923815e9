import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Delivery } from './producer-batch.ts'
import { Transaction } from './transaction.ts'

test('a transaction waits for all its sends, including sends issued after a failure', async () => {
  const taken: Delivery[] = []
  const transaction = new Transaction({
    take: (topic, _records, delivery) => {
      if (topic === 'refused') throw new Error('no')
      taken.push(delivery)
    },
    commitOffsets: async () => {},
  })
  const first = transaction.send('t', { value: 'a' })
  await assert.rejects(transaction.send('refused', { value: 'b' }), /no/)
  await assert.rejects(transaction.sendBatch('t', []), /no/)
  let isSettled = false
  const settled = transaction.settled().then(() => {
    isSettled = true
  })
  await Promise.resolve()
  assert.equal(isSettled, false)
  taken[0]!.stored({ topic: 't', partition: 0, baseOffset: 5, logAppendTimeMs: -1 }, 0, 1)
  await settled
  assert.equal((await first).offset, 5)
})

test('passing a non-array to sendBatch fails the transaction', async () => {
  for (const records of [null, { value: 'a' }]) {
    const transaction = new Transaction({ take: () => {}, commitOffsets: async () => {} })
    const sending = transaction.sendBatch('t', records as never)
    assert.ok(transaction.failure instanceof TypeError)
    await assert.rejects(sending, /an array of records/)
    await transaction.settled()
  }
})

test('a transaction waits for an atomic call, and fails with it', async () => {
  const taken: Delivery[] = []
  const transaction = new Transaction({
    take: (_topic, _records, delivery) => void taken.push(delivery),
    commitOffsets: async () => {},
  })
  const records = ['a', 'b'].map((value) => ({ partition: 0, value }))
  void transaction.sendAtomic('t', records)
  const failure = transaction.settled().then(() => transaction.failure)
  for (let step = 0; step < 10; step++) await Promise.resolve()
  const error = new Error('Too large')
  taken[0]!.failed(error, records.length)
  assert.equal(await failure, error)
  await assert.rejects(transaction.sendAtomic('t', records), error)
})
