import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { formats } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { FIRST, onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import { describe } from './describe-groups.ts'

/** Returns the lag of a queue with one job that is due tomorrow, while its worker runs, and after it has stopped. */
async function lagsOf({ client, time }: TwoBrokers): Promise<(number | null)[]> {
  const lag = async () => (await describe({ client, memory: new ClusterMemory(time) }, 'mails')).lag
  const lags = []
  {
    await using kafka = new Kafka({ brokers: FIRST, ports: client.ports })
    const queue = kafka.queue('mails', { value: formats.text, partitions: 1 })
    await queue.add('reminder', { delayMs: DAY_MS })
    void queue.work(() => {})
    await time.sleep(20_000)
    lags.push(await lag())
  }
  await time.sleep(60_000)
  return [...lags, await lag()]
}

test(
  'a job that is not due is no lag',
  onTwoBrokers(async (cluster) => assert.equal((await lagsOf(cluster))[0], 0)),
)

test('a job that is not due is no lag without a worker', (t) =>
  onTwoBrokers(async (cluster) => {
    const [, lag] = await lagsOf(cluster)
    t.todo('A delayed job counts as lag while its queue has no worker')
    assert.equal(lag, 0)
  })(t))
