import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '../../admin.ts'
import { onTwoBrokers } from '../../testing/two-brokers.ts'
import { GroupConsumer } from '../group-consumer.ts'

const REBALANCE_MS = 20_000

test(
  'a member gives up a partition although it keeps one with the same number, or one of the same topic',
  onTwoBrokers(async ({ client }) => {
    await createTopics(
      client,
      ['x', 'y'].map((name) => ({ name, partitions: 2 })),
    )
    await using stack = new AsyncDisposableStack()
    const members: GroupConsumer[] = []
    /** Returns the topic of each partition of each member. */
    const join = async (...topics: string[]): Promise<string[]> => {
      members.push(stack.use(await GroupConsumer.join(client, { group: 'readers', topics, protocol: 'consumer' })))
      await client.ports.timers.sleep(REBALANCE_MS)
      return members.map(({ assignment }) =>
        assignment
          .map(({ topic }) => topic)
          .sort()
          .join(''),
      )
    }
    assert.deepEqual(await join('x', 'y'), ['xxyy'])
    assert.deepEqual(await join('y'), ['xx', 'yy'])
    assert.deepEqual(await join('x'), ['x', 'yy', 'x'])
  }),
)
