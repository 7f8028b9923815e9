/** Tests which records a transaction in `onRevoked` commits when `leave` is called while a loop body runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Producer } from '../producer/producer.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, partitionsOf } from '../testing/group-fixture.ts'
import { serveTransactions } from '../testing/transaction-fixture.ts'

const CALLERS = [
  'the body',
  'the code that started the loop',
  'a timer of the previous iteration',
  'the body, without waiting,',
] as const

for (const loop of ['records', 'batches'] as const) {
  for (const caller of CALLERS) {
    for (const last of caller === 'a timer of the previous iteration' ? [1] : [0, 1]) {
      test(`committed offsets match the transaction output if ${caller} calls leave() in iteration ${last} of a loop over ${loop}`, async () => {
        const fixture = await classicFixture()
        const { time } = fixture
        const { id } = serveTransactions(fixture, 2)
        // A connection discovers the broker's API versions when it opens.
        fixture.broker.hangUp()
        await time.run(1000)
        fixture.script.assigned = partitionsOf(0, 1)
        const producer = new Producer(fixture.client, { transactionalId: 'copy' })
        const collected: string[] = []
        const onRevoked = (): Promise<void> =>
          producer.transaction(async (transaction) => {
            for (const value of collected) void transaction.send('t', { partition: 2, value })
            await transaction.sendOffsets(consumer)
          })
        const consumer = await fixture.join({ autoCommit: false, onRevoked })
        const leaveLater = () => time.sleep(2000).then(() => consumer.leave())
        const reading = (async () => {
          let iteration = 0
          for await (const item of consumer[loop]()) {
            const isLast = iteration++ === last
            await time.sleep(isLast && !caller.startsWith('the body') ? 10_000 : 1)
            for (const { offset } of 'records' in item ? item.records() : [item]) collected.push(String(offset))
            if (isLast && caller === 'the body') await consumer.leave()
            if (isLast && caller === 'the body, without waiting,') void consumer.leave()
            if (!isLast && caller === 'a timer of the previous iteration') void leaveLater()
          }
        })()
        if (caller === 'the code that started the loop') void leaveLater()
        await settled(time, reading, 20_000)
        const committedCount = (id.offsets.get('g 0') ?? 0) + (id.offsets.get('g 1') ?? 0)
        assert.equal(committedCount, id.committed.length)
        assert.equal(committedCount === collected.length, caller === 'the body, without waiting,')
      })
    }
  }
}
