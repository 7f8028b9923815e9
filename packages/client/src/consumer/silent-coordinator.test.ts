/** Tests what a connection that goes silent does to the session of a group member. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import { GroupConsumer } from './group-consumer.ts'

const SESSION_MS = 12_000
const SETTINGS = {
  'group.consumer.min.session.timeout.ms': `${SESSION_MS}`,
  'group.consumer.session.timeout.ms': `${SESSION_MS}`,
}

for (const options of [{ protocol: 'consumer' }, { protocol: 'classic', sessionTimeoutMs: SESSION_MS }] as const) {
  test(
    `a member of the ${options.protocol} protocol replaces a silent connection, and keeps its partitions`,
    onTwoBrokers(async ({ client, fill, network, time }) => {
      await fill('t')
      let losses = 0
      const onLost = () => void losses++
      await using member = await GroupConsumer.join(client, { group: 'g', topics: ['t'], onLost, ...options })
      await member.ready()
      for (const host of ['own', 'other']) {
        // The broker closes its ends of the connections, and its FINs do not arrive.
        network.delay(host, 'client', () => 86_400_000)
        network.giveUp(host, 'client')
        network.delay(host, 'client', () => 0)
      }
      await time.sleep(5 * SESSION_MS)
      assert.equal(losses, 0)
    }, SETTINGS),
  )
}
