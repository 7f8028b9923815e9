/** The scenario of docs/how-it-works/write.md. */
import { Producer } from '@ottla/client/producer'
import { type Outcome, outcomeOf, received, Walkthrough } from './walkthrough.ts'

export async function write(seed: number): Promise<string> {
  using walkthrough = await Walkthrough.start({ seed, brokers: 3 })
  const { cluster } = walkthrough
  const shop = await walkthrough.application()
  await walkthrough.createTopic(shop, 'orders')
  const producer = new Producer(shop.client)
  const consumed = await walkthrough.consume('orders')
  const leader = walkthrough.replica(1, 'orders')

  async function show(value: string, outcome: Outcome): Promise<void> {
    for (const id of cluster.ids.filter((each) => cluster.isRunning(each))) {
      const replica = walkthrough.replica(id, 'orders')
      walkthrough.print(
        `broker ${id}`,
        `log ${await walkthrough.logOf(replica)}, fsynced below ${replica.log.syncedOffset}`,
      )
    }
    walkthrough.print('leader', `ISR ${leader.image.isr.toSorted()}, high watermark ${leader.highWatermark}`)
    walkthrough.print('producer', `${value} is ${outcome.text}`)
    walkthrough.print('consumer', received(consumed))
  }

  walkthrough.narrate('Broker 1 leads the partition. The producer sends a, and all three replicas fsync it.')
  const a = outcomeOf(producer.send('orders', { value: 'a' }))
  await walkthrough.waitFor(() => consumed.includes('a'))
  await show('a', a)

  walkthrough.narrate(
    'The disk of broker 3 stalls, and the producer sends b. Every log has b, but one replica has not',
    'fsynced it. The high watermark stays, so the producer waits, and the consumer cannot see b.',
  )
  cluster.disk(3).holdSyncs()
  const b = outcomeOf(producer.send('orders', { value: 'b' }))
  await walkthrough.waitFor(() => walkthrough.replica(3, 'orders').logEndOffset === 2)
  await show('b', b)

  walkthrough.narrate('The disk completes the fsync. The next fetch of broker 3 reports that, which commits b.')
  cluster.disk(3).releaseSyncs()
  await walkthrough.waitFor(() => consumed.includes('b'))
  await show('b', b)

  walkthrough.narrate('Broker 3 is shut down, and leaves the ISR. Two replicas are enough to commit c.')
  await cluster.stopBroker(3)
  const c = outcomeOf(producer.send('orders', { value: 'c' }))
  await walkthrough.waitFor(() => consumed.includes('c'))
  await show('c', c)

  walkthrough.narrate(
    'Broker 2 is shut down too. The ISR is below its minimum, so the leader rejects each attempt to send d.',
  )
  await cluster.stopBroker(2)
  await walkthrough.waitFor(() => leader.image.isr.length === 1)
  const d = outcomeOf(producer.send('orders', { value: 'd' }))
  await cluster.time.run(5000)
  await show('d', d)

  walkthrough.narrate('Broker 2 returns, and rejoins the ISR. The next attempt succeeds.')
  await cluster.startBroker(2)
  await walkthrough.waitFor(() => consumed.includes('d'))
  await show('d', d)
  return walkthrough.transcript
}
