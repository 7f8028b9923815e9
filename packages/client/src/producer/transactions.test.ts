import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { DeliveryTimeoutError, DisposedError, ProducerFencedError } from '../errors.ts'
import { settled } from '../testing/fake-broker.ts'
import { transactionFixture } from '../testing/transaction-fixture.ts'
import { Producer } from './producer.ts'
import type { Transaction } from './transaction.ts'

const sendThree = async (tx: Transaction): Promise<void> => {
  await tx.send('t', { partition: 0, value: 'a' })
  await tx.sendBatch('t', [
    { partition: 0, value: 'b' },
    { partition: 1, value: 'c' },
  ])
}

test('version 2: the first write adds the partition implicitly, and each EndTxn bumps the epoch', async () => {
  const { time, producer, id, takeRequests } = await transactionFixture(2)
  await settled(time, producer.transaction(sendThree), 100)
  assert.deepEqual(id.committed, ['a', 'b', 'c'])
  assert.deepEqual(takeRequests(), ['InitProducerId 5', 'Produce 13', 'Produce 13', 'EndTxn 5'])
  await settled(time, producer.transaction(sendThree), 100)
  assert.deepEqual(takeRequests(), ['Produce 13', 'Produce 13', 'EndTxn 5'])
  assert.equal(id.epoch, 2)
})

test('version 1: partitions are added before the first write, and the epoch does not change', async () => {
  const { time, producer, id, takeRequests } = await transactionFixture(1)
  await settled(time, producer.transaction(sendThree), 100)
  assert.deepEqual(id.committed, ['a', 'b', 'c'])
  const first = ['AddPartitionsToTxn 3', 'Produce 11', 'AddPartitionsToTxn 3', 'Produce 11', 'Produce 11', 'EndTxn 4']
  assert.deepEqual(takeRequests().sort(), ['InitProducerId 5', ...first].sort())
  await settled(time, producer.transaction(sendThree), 100)
  assert.deepEqual(takeRequests().sort(), first.sort())
  assert.equal(id.epoch, 0)
})

test('the producer bumps its epoch before it switches to transaction version 2', async () => {
  const { time, producer, id, takeRequests, broker } = await transactionFixture(1)
  await settled(time, producer.transaction(sendThree), 100)
  broker.features.set('transaction.version', 2)
  broker.hangUp()
  await time.run(1000)
  takeRequests()
  await settled(time, producer.transaction(sendThree), 1000)
  assert.deepEqual(takeRequests(), ['InitProducerId 5', 'Produce 13', 'Produce 13', 'EndTxn 5'])
  assert.equal(id.committed.length, 6)
})

test("a new producer aborts its predecessor's open transaction, even if it has nothing to write yet", async () => {
  const { time, producer, newProducer, id } = await transactionFixture(2)
  const left = producer.transaction(async (tx) => {
    await tx.send('t', { partition: 0, value: 'a' })
    await deferred<void>().promise
  })
  left.catch(() => {})
  await time.run(100)
  assert.deepEqual(id.log[0], [{ value: 'a', fate: 'open' }])
  newProducer()
  await time.run(1000)
  assert.deepEqual(id.log[0], [{ value: 'a', fate: 'aborted' }])
})

for (const version of [1, 2] as const) {
  test(`version ${version}: a transaction commits sends that were not awaited, and returns the callback's result`, async () => {
    const { time, producer, id } = await transactionFixture(version, { lingerMs: 1000 })
    const result = await settled(
      time,
      producer.transaction((tx) => {
        for (const value of ['a', 'b']) void tx.send('t', { partition: 0, value })
        return 'done'
      }),
      100,
    )
    assert.equal(result, 'done')
    assert.deepEqual(id.committed, ['a', 'b'])
  })

  test(`version ${version}: an error thrown by the callback aborts the transaction and is rethrown, and the next transaction commits`, async () => {
    const { time, producer, id } = await transactionFixture(version)
    const own = new Error('no')
    const failing = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'a' })
      void tx.send('t', { partition: 0, value: 'b' })
      throw own
    })
    await assert.rejects(settled(time, failing, 1000), own)
    await settled(time, producer.transaction(sendThree), 1000)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
    assert.equal(id.log.flat().filter(({ fate }) => fate === 'open').length, 0)
  })

  test(`version ${version}: a rejected record aborts the transaction, even if the callback continues`, async () => {
    const { time, producer, id, script } = await transactionFixture(version)
    let count = 0
    script.before = (api) => (api === 'Produce' && ++count === 2 ? 'TOPIC_AUTHORIZATION_FAILED' : null)
    const failing = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'a' })
      await tx.send('t', { partition: 0, value: 'b' }).catch(() => {})
    })
    await assert.rejects(settled(time, failing, 1000), { error: 'TOPIC_AUTHORIZATION_FAILED' })
    await settled(time, producer.transaction(sendThree), 1000)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
  })

  test(`version ${version}: a sequence error aborts the transaction and does not affect the next transaction`, async () => {
    const { time, producer, id, script } = await transactionFixture(version)
    let count = 0
    script.before = (api) => (api === 'Produce' && ++count === 2 ? 'OUT_OF_ORDER_SEQUENCE_NUMBER' : null)
    await assert.rejects(settled(time, producer.transaction(sendThree), 1000), {
      error: 'OUT_OF_ORDER_SEQUENCE_NUMBER',
    })
    await settled(time, producer.transaction(sendThree), 1000)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
  })

  test(`version ${version}: the sequence errors behind a batch that is retried do not abort the transaction`, async () => {
    const { time, producer, id, script } = await transactionFixture(version, { batchBytesMax: 120 })
    let count = 0
    script.before = (api) => (api === 'Produce' && ++count === 2 ? 'NOT_ENOUGH_REPLICAS' : null)
    const values = Array.from({ length: 30 }, (_, index) => `value ${index}`)
    const records = values.map((value) => ({ partition: 0, value }))
    await settled(
      time,
      producer.transaction((tx) => tx.sendBatch('t', records)),
      5000,
    )
    assert.deepEqual(id.committed, values)
  })

  test(`version ${version}: the loss of any single response does not change the outcome`, async () => {
    for (const lost of [
      'InitProducerId',
      'AddPartitionsToTxn',
      'Produce',
      'AddOffsetsToTxn',
      'TxnOffsetCommit',
      'EndTxn',
    ]) {
      const { time, producer, id, script } = await transactionFixture(version)
      let isLost = false
      script.after = (api) => {
        if (api !== lost || isLost) return null
        isLost = true
        return 'hang-up'
      }
      const offsets = [{ topic: 't', partition: 0, offset: 5 }]
      const act = async (tx: Transaction) => {
        await sendThree(tx)
        await tx.sendOffsets({ group: 'g', offsets })
      }
      await settled(time, producer.transaction(act), 5000)
      await settled(time, producer.transaction(sendThree), 5000)
      assert.deepEqual(id.committed.sort(), ['a', 'a', 'b', 'b', 'c', 'c'], lost)
      assert.deepEqual([...id.offsets], [['g 0', 5]], lost)
    }
  })

  test(`version ${version}: the older of two producers is fenced at its next call, and remains fenced`, async () => {
    const { time, producer, newProducer, id } = await transactionFixture(version)
    await settled(time, producer.transaction(sendThree), 1000)
    const newer = newProducer()
    await settled(time, newer.transaction(sendThree), 1000)
    await assert.rejects(settled(time, producer.transaction(sendThree), 1000), ProducerFencedError)
    await assert.rejects(settled(time, producer.transaction(sendThree), 1000), ProducerFencedError)
    await settled(time, newer.transaction(sendThree), 1000)
    assert.equal(id.committed.length, 9)
  })

  test(`version ${version}: a producer that is fenced mid-transaction fails when the transaction ends and commits nothing`, async () => {
    const { time, producer, newProducer, id } = await transactionFixture(version)
    const old = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'old' })
      await newProducer().transaction(sendThree)
    })
    await assert.rejects(settled(time, old, 1000), ProducerFencedError)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
  })

  test(`version ${version}: a request to a busy coordinator is retried within 100 ms`, async () => {
    const { time, producer, script, id } = await transactionFixture(version)
    await settled(time, producer.transaction(sendThree), 1000)
    let count = 0
    const busy = version === 1 ? 'AddPartitionsToTxn' : 'Produce'
    script.before = (api) => (api === busy && count++ < 2 ? 'CONCURRENT_TRANSACTIONS' : null)
    await settled(time, producer.transaction(sendThree), 100)
    assert.equal(id.committed.length, 6)
  })

  test(`version ${version}: a new producer retries at a constant interval until its predecessor's transaction has ended`, async () => {
    const { time, script, newProducer, broker } = await transactionFixture(version)
    await time.run(1000)
    script.before = (api) => (api === 'InitProducerId' ? 'CONCURRENT_TRANSACTIONS' : null)
    newProducer()
    await time.run(4000)
    const before = broker.count(InitProducerId)
    await time.run(1000)
    const perSecond = broker.count(InitProducerId) - before
    assert.ok(perSecond > 40 && perSecond < 65, `${perSecond} times in a second`)
  })

  test(`version ${version}: an empty transaction sends no request to the coordinator`, async () => {
    const { time, producer, takeRequests } = await transactionFixture(version)
    assert.equal(
      await settled(
        time,
        producer.transaction(() => 7),
      ),
      7,
    )
    await assert.rejects(
      settled(
        time,
        producer.transaction(() => Promise.reject(new Error('no'))),
      ),
      /no/,
    )
    const nothing = producer.transaction(async (tx) => await tx.sendOffsets({ group: 'g', offsets: [] }))
    await settled(time, nothing)
    assert.deepEqual(takeRequests(), ['InitProducerId 5'])
  })

  test(`version ${version}: reports an unknown commit outcome, and resolves it before the next transaction`, async () => {
    for (const isDone of [false, true]) {
      const { time, producer, script, id } = await transactionFixture(version, { deliveryTimeoutMs: 3000 })
      const lose = (api: string) => (api === 'EndTxn' ? 'hang-up' : null)
      if (isDone) script.after = lose
      else script.before = lose
      const reported = settled(time, producer.transaction(sendThree), 10_000)
      await assert.rejects(reported, (error) => error instanceof DeliveryTimeoutError && /whether/.test(error.message))
      script.after = () => null
      script.before = () => null
      await settled(time, producer.transaction(sendThree), 10_000)
      assert.equal(id.committed.length, isDone ? 6 : 3)
    }
  })

  test(`version ${version}: an epoch bump that times out does not fence the producer`, async () => {
    const { time, producer, script, id } = await transactionFixture(version, { deliveryTimeoutMs: 300 })
    const failing = producer.transaction(async (transaction) => {
      await sendThree(transaction)
      script.after = (api) => (api === 'InitProducerId' ? 'hang-up' : null)
      throw new Error('no')
    })
    await assert.rejects(settled(time, failing, 2000))
    script.after = () => null
    await settled(time, producer.transaction(sendThree), 2000)
    assert.equal(id.committed.length, 3)
  })

  test(`version ${version}: a producer whose transactional id has expired fails once, and recovers`, async () => {
    const { time, producer, id } = await transactionFixture(version)
    await settled(time, producer.transaction(sendThree), 1000)
    id.forget()
    await assert.rejects(settled(time, producer.transaction(sendThree), 1000), { error: 'INVALID_PRODUCER_ID_MAPPING' })
    await settled(time, producer.transaction(sendThree), 1000)
    assert.equal(id.committed.length, 6)
  })

  test(`version ${version}: closing a producer aborts its open transaction on the coordinator`, async () => {
    const { time, producer, id } = await transactionFixture(version)
    const open = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'a' })
      await producer[Symbol.asyncDispose]()
      await tx.send('t', { partition: 0, value: 'b' })
    })
    await assert.rejects(settled(time, open, 1000), DisposedError)
    assert.deepEqual(
      id.log.flat().map(({ fate }) => fate),
      ['aborted'],
    )
  })

  test(`version ${version}: a transaction that closing has aborted is not reported as committed`, async () => {
    const { time, producer, id } = await transactionFixture(version)
    const open = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'a' })
      await producer[Symbol.asyncDispose]()
    })
    await assert.rejects(settled(time, open, 1000), DisposedError)
    assert.deepEqual(id.committed, [])
  })
}

test('version 2: a transaction that timed out fails, and the producer recovers', async () => {
  for (const fencesLateCommits of [false, true]) {
    const { time, producer, id } = await transactionFixture(2)
    id.fencesLateCommits = fencesLateCommits
    const late = producer.transaction(async (tx) => {
      await tx.send('t', { partition: 0, value: 'late' })
      id.timeOut()
    })
    await assert.rejects(settled(time, late, 1000), /transactionTimeoutMs.*INVALID_TXN_STATE/)
    await settled(time, producer.transaction(sendThree), 1000)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
  }
})

test('version 2: a producer continues with a new producer id when its epochs are exhausted', async () => {
  const { time, producer, id } = await transactionFixture(2)
  Object.assign(id, { producerId: 1000, epoch: 32_764 })
  for (let count = 0; count < 4; count++) await settled(time, producer.transaction(sendThree), 1000)
  assert.equal(id.committed.length, 12)
  assert.equal(id.producerId, 2000)
})

test('transactions of one producer are serialized, and a nested one is rejected', async () => {
  const { time, producer, id } = await transactionFixture(2)
  const values = ['1', '2', '3']
  const all = values.map(async (value) => await producer.transaction((tx) => tx.send('t', { partition: 0, value })))
  await settled(time, Promise.all(all), 1000)
  assert.deepEqual(id.committed, values)
  const inner = producer.transaction(async () => await producer.transaction(sendThree))
  await assert.rejects(settled(time, inner, 1000), /inside another transaction/)
})

test('misuse of the transaction API is rejected with an actionable message', async () => {
  const { time, producer, client } = await transactionFixture(2)
  await assert.rejects(producer.send('t', { value: 'x' }), /outside of a transaction/)
  await assert.rejects(producer.sendBatch('t', [{ value: 'x' }]), RangeError)
  await assert.rejects(new Producer(client).transaction(sendThree), /the producer has no transactionalId/)
  assert.throws(() => new Producer(client, { transactionalId: 'x', acks: 1 }), /acks/)
  assert.throws(() => new Producer(client, { transactionalId: '' }), RangeError)
  const negative = { group: 'g', offsets: [{ topic: 't', partition: 0, offset: -1 }] }
  const sending = producer.transaction(async (tx) => await tx.sendOffsets(negative))
  await assert.rejects(settled(time, sending, 100), /Cannot commit offset -1 of "t-0"/)
  let retained: Transaction | undefined
  const keep = (tx: Transaction): void => {
    retained = tx
  }
  await settled(time, producer.transaction(keep))
  await assert.rejects(retained!.send('t', { value: 'x' }), /has ended/)
})

test("the error includes the broker's reason for rejecting the transactional id", async () => {
  const { time, producer, script } = await transactionFixture(2)
  script.before = () => 'INVALID_TRANSACTION_TIMEOUT'
  const rejected = settled(time, producer.transaction(sendThree), 100)
  await assert.rejects(rejected, (error) => error instanceof ProtocolError && /max\.timeout\.ms/.test(error.message))
})

for (const version of [1, 2] as const) {
  test(`version ${version}: an invalid record aborts the transaction, and fails no other send`, async () => {
    const { time, producer, id } = await transactionFixture(version, { batchBytesMax: 120 })
    const append = id.append.bind(id)
    id.append = (partition, batch, apiVersion) =>
      batch.includes('bad') ? 'INVALID_RECORD' : append(partition, batch, apiVersion)
    const values = Array.from({ length: 30 }, (_, index) => (index % 9 === 5 ? 'bad' : `good ${index}`))
    let sends: Promise<unknown>[] = []
    const failing = producer.transaction((tx) => {
      sends = values.map((value) => tx.send('t', { partition: 0, value }))
    })
    await assert.rejects(settled(time, failing, 1000), { error: 'INVALID_RECORD' })
    assert.deepEqual(
      (await Promise.allSettled(sends)).map(({ status }) => status === 'rejected'),
      values.map((value) => value === 'bad'),
    )
    await settled(time, producer.transaction(sendThree), 1000)
    assert.deepEqual(id.committed, ['a', 'b', 'c'])
  })
}
