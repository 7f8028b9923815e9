/** Tests a producer whose requests exceed the broker's `socket.request.max.bytes`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '../admin/topics.ts'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import { Producer } from './producer.ts'

const SETTINGS = { 'socket.request.max.bytes': '5000' }

for (const acks of ['all', 1] as const) {
  test(
    `with acks ${acks}, only a record that fits no request fails, at once and with the limit's name`,
    onTwoBrokers(async ({ client, time }) => {
      await createTopics(client, [{ name: 'a', assignments: [[1], [1], [1]] }])
      await using producer = new Producer(client, { acks })
      await producer.send('a', { partition: 2, value: 'first' })
      const startMs = time.monotonicMs()
      const sends = [2000, 2000, 2000, 6000, 2000, 2000].flatMap((bytes) =>
        [0, 1].map((partition) => producer.send('a', { partition, value: Buffer.alloc(bytes) })),
      )
      const outcomes = await Promise.all(sends.map((send) => send.then(({ offset }) => offset, String)))
      assert.deepEqual(outcomes.toSpliced(6, 2), [0, 0, 1, 1, 2, 2, 3, 3, 4, 4])
      for (const failure of outcomes.slice(6, 8))
        assert.match(
          `${failure}`,
          /MESSAGE_TOO_LARGE.* it has 6\d{3} bytes, .* socket.request.max.bytes is 5000\); raise that/,
        )
      assert.ok(time.monotonicMs() - startMs < client.backoff.firstMs)
    }, SETTINGS),
  )
}
