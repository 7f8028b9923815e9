import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { abortTransaction, listTransactions } from './transactions.ts'

const EMPTY_LIST = { errorCode: 0, unknownStateFilters: [], transactionStates: [] }

test('listing transactions waits for a coordinator that is still loading', async () => {
  const { broker, open, time } = await fakeCluster()
  const row = { transactionalId: 'a', producerId: 3, transactionState: 'Ongoing' }
  broker.on(ListTransactions, () =>
    broker.count(ListTransactions) === 1
      ? { ...EMPTY_LIST, errorCode: errorCode('COORDINATOR_LOAD_IN_PROGRESS') }
      : { ...EMPTY_LIST, transactionStates: [row] },
  )
  const found = await settled(time, listTransactions(await open()), 2000)
  assert.deepEqual(found, [{ transactionalId: 'a', coordinatorId: 1, producerId: 3, state: 'Ongoing' }])
})

test('listing transactions fails if an older broker does not support the requested filter', async () => {
  const { broker, open, time } = await fakeCluster()
  broker.on(ListTransactions, () => EMPTY_LIST, [0, 0])
  const client = await open()
  assert.deepEqual(await settled(time, listTransactions(client, { states: ['Ongoing'] }), 100), [])
  for (const filter of [{ olderThanMs: 1 }, { idPattern: 'a.*' }]) {
    await assert.rejects(settled(time, listTransactions(client, filter), 100), { name: 'UnsupportedVersionError' })
  }
})

test('uses coordinator epoch 0 for the abort marker if the partition has no earlier markers', async () => {
  const { broker, open, time } = await fakeCluster()
  const requested: RequestOf<typeof WriteTxnMarkers>['markers'][number][] = []
  let code = 0
  broker.on(WriteTxnMarkers, ({ markers }) => {
    requested.push(...markers)
    const partitions = [{ partitionIndex: 0, errorCode: code }]
    return { markers: markers.map(({ producerId }) => ({ producerId, topics: [{ name: 't', partitions }] })) }
  })
  const client = await open()
  const transaction = { topic: 't', partition: 0, producerId: 3, producerEpoch: 2, coordinatorEpoch: -1 }
  await settled(time, abortTransaction(client, transaction), 100)
  assert.deepEqual(requested, [
    {
      producerId: 3,
      producerEpoch: 2,
      coordinatorEpoch: 0,
      transactionResult: false,
      transactionVersion: 0,
      topics: [{ name: 't', partitionIndexes: [0] }],
    },
  ])
  code = errorCode('INVALID_PRODUCER_EPOCH')
  const abortError = /Cannot abort the transaction of producer 3 in "t-0"/
  await assert.rejects(settled(time, abortTransaction(client, transaction), 100), abortError)
})
