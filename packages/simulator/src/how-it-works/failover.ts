/** The scenario of docs/how-it-works/failover.md. */
import { Producer } from '@ottla/client/producer'
import { outcomeOf, received, Story } from './story.ts'

export async function failover(seed: number): Promise<string> {
  using story = await Story.start({ seed, brokers: 3 })
  const { cluster } = story
  const shop = await story.application()
  await story.createTopic(shop, 'orders')
  const producer = new Producer(shop.client)
  const acksOneProducer = new Producer((await story.application()).client, { acks: 1 })
  const consumed = await story.consume('orders')
  const state = () => cluster.image.topicsByName.get('orders')!.partitions[0]!

  async function show(): Promise<void> {
    story.print('metadata', `leader ${state().leader}, ISR ${state().isr.toSorted()}`)
    for (const id of cluster.ids) {
      const replica = story.replica(id, 'orders')
      const role = replica.isLeader ? `acts as leader, high watermark ${replica.highWatermark}` : 'follows'
      story.print(`broker ${id}`, `log ${await story.logOf(replica)}, ${role}`)
    }
    story.print('consumer', received(consumed))
  }

  story.narrate('A producer sends a, which is committed.')
  const a = outcomeOf(producer.send('orders', { value: 'a' }))
  await story.waitFor(() => consumed.includes('a'))
  await show()
  story.print('a, with acks=all', a.text)

  story.narrate(
    'Broker 1 is cut off from the other brokers and the metadata store, but clients still reach it.',
    'It appends b and c. It acknowledges b, because acks=1 does not wait for the followers.',
  )
  for (const other of ['broker-2', 'broker-3']) cluster.network.cut('broker-1', other)
  cluster.partitionFromStore(1)
  const b = outcomeOf(acksOneProducer.send('orders', { value: 'b' }))
  await cluster.time.untilTrue(() => !b.isPending)
  const c = outcomeOf(producer.send('orders', { value: 'c' }))
  await story.waitFor(() => story.replica(1, 'orders').logEndOffset === 3)
  await show()
  story.print('b, with acks=1', b.text)
  story.print('c, with acks=all', c.text)

  story.narrate(
    'The session of broker 1 ends, and the controller elects broker 2. Broker 1 does not know that,',
    'but it cannot commit anything. The producer retries c at broker 2.',
  )
  await story.waitFor(() => !c.isPending && consumed.includes('c'))
  await show()
  story.print('c, with acks=all', c.text)

  story.narrate(
    'The network heals. Broker 1 truncates its log to offset 1, fetches c, and rejoins the ISR.',
    'The record b is lost, although it was acknowledged. No consumer has seen it.',
  )
  for (const other of ['broker-2', 'broker-3']) cluster.network.heal('broker-1', other)
  cluster.healToStore(1)
  await story.waitFor(() => state().isr.length === 3)
  await show()
  return story.transcript
}
