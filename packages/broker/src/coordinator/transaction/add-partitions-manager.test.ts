import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { errorCode } from '@ottla/protocol'
import {
  AddPartitionsManager,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
} from './add-partitions-manager.ts'

const CHECK = { transactionalId: 'a', producerId: 9, epoch: 1, topic: 't', index: 0, verifyOnly: false }
/** Used only to run pending promise callbacks. */
const time = new FakeTime()

function fixture() {
  const requests: AddPartitionsToTxnRequest[] = []
  const responses: PromiseWithResolvers<AddPartitionsToTxnResponse>[] = []
  const addPartitionsManager = new AddPartitionsManager({
    coordinatorOf: (id) => (id === 'nowhere' ? null : 1),
    send: (_broker, request) => {
      requests.push(request)
      const response = deferred<AddPartitionsToTxnResponse>()
      responses.push(response as PromiseWithResolvers<AddPartitionsToTxnResponse>)
      return response.promise
    },
  })
  const rows = () =>
    requests.map(({ transactions = [] }) =>
      transactions.map(({ transactionalId, topics }) => `${transactionalId} ${JSON.stringify(topics)}`),
    )
  /** Responds to the latest request, with an error for partition 1. */
  const respondToLatest = () => {
    const { transactions = [] } = requests[responses.length - 1]!
    const resultsByTransaction = transactions.map(({ transactionalId, topics }) => ({
      transactionalId,
      topicResults: topics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => ({
          partitionIndex,
          partitionErrorCode: partitionIndex === 1 ? errorCode('PRODUCER_FENCED') : 0,
        })),
      })),
    }))
    responses.at(-1)!.resolve({ errorCode: 0, resultsByTransaction })
  }
  return { addPartitionsManager, rows, responses, respondToLatest }
}

test('partition verifications in the same event loop iteration are batched into one request, with a separate result for each', async () => {
  const { addPartitionsManager, rows, respondToLatest } = fixture()
  const pending = [
    addPartitionsManager.send(CHECK),
    addPartitionsManager.send({ ...CHECK, index: 1 }),
    addPartitionsManager.send(CHECK),
  ]
  const other = addPartitionsManager.send({ ...CHECK, transactionalId: 'b' })
  await time.settle()
  assert.deepEqual(rows(), [['a [{"name":"t","partitions":[0,1]}]', 'b [{"name":"t","partitions":[0]}]']])
  respondToLatest()
  assert.deepEqual(await Promise.all([...pending, other]), ['NONE', 'PRODUCER_FENCED', 'NONE', 'NONE'])
})

test('verifications of different producers do not block each other, and a request lists each transaction once', async () => {
  const { addPartitionsManager, rows, responses, respondToLatest } = fixture()
  const first = addPartitionsManager.send(CHECK)
  await time.settle()
  const later = [addPartitionsManager.send(CHECK), addPartitionsManager.send({ ...CHECK, epoch: 2 })]
  await time.settle()
  assert.deepEqual(
    rows().map((row) => row.length),
    [1, 1, 1],
  )
  for (const _ of later) {
    respondToLatest()
    responses.pop()
  }
  respondToLatest()
  assert.deepEqual(await Promise.all([first, ...later]), ['NONE', 'NONE', 'NONE'])
})

test('queues and batches verifications while ten requests are in flight', async () => {
  const { addPartitionsManager, rows, respondToLatest } = fixture()
  for (let i = 0; i < 10; i++) {
    void addPartitionsManager.send({ ...CHECK, transactionalId: `in flight ${i}` })
    await time.settle()
  }
  const pending = ['b', 'c'].map((transactionalId) => addPartitionsManager.send({ ...CHECK, transactionalId }))
  await time.settle()
  assert.equal(rows().length, 10)
  respondToLatest()
  await time.settle()
  assert.equal(rows().length, 11)
  respondToLatest()
  assert.deepEqual(await Promise.all(pending), ['NONE', 'NONE'])
})

test('returns a retriable error to the producer if there is no coordinator or the coordinator does not respond', async () => {
  const { addPartitionsManager, responses } = fixture()
  assert.equal(await addPartitionsManager.send({ ...CHECK, transactionalId: 'nowhere' }), 'COORDINATOR_NOT_AVAILABLE')
  const pending = addPartitionsManager.send(CHECK)
  await time.settle()
  responses[0]!.reject(new Error('Connection closed'))
  assert.equal(await pending, 'NETWORK_EXCEPTION')
  const again = addPartitionsManager.send(CHECK)
  await time.settle()
  responses[1]!.resolve({ errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), resultsByTransaction: [] })
  assert.equal(await again, 'CLUSTER_AUTHORIZATION_FAILED')
})

test('two producers with the same transactional id and epoch are verified separately', async () => {
  const { addPartitionsManager, rows } = fixture()
  for (const producerId of [9, 10]) void addPartitionsManager.send({ ...CHECK, producerId, index: producerId })
  await time.settle()
  assert.deepEqual(rows(), [['a [{"name":"t","partitions":[9]}]'], ['a [{"name":"t","partitions":[10]}]']])
})
