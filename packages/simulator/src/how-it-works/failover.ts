/** The scenario of docs/how-it-works/failover.md. */
import { Producer } from '@ottla/client/producer'
import { outcomeOf, received, Walkthrough } from './walkthrough.ts'

export async function failover(seed: number): Promise<string> {
  using walkthrough = await Walkthrough.start({ seed, brokers: 3 })
  const { cluster } = walkthrough
  const shop = await walkthrough.application()
  await walkthrough.createTopic(shop, 'orders')
  const producer = new Producer(shop.client)
  const acksOneProducer = new Producer((await walkthrough.application()).client, { acks: 1 })
  const consumed = await walkthrough.consume('orders')
  const state = () => cluster.image.topicsByName.get('orders')!.partitions[0]!

  async function show(): Promise<void> {
    walkthrough.print('metadata', `leader ${state().leader}, ISR ${state().isr.toSorted()}`)
    for (const id of cluster.ids) {
      const replica = walkthrough.replica(id, 'orders')
      const role = replica.isLeader ? `acts as leader, high watermark ${replica.highWatermark}` : 'follows'
      walkthrough.print(`broker ${id}`, `log ${await walkthrough.logOf(replica)}, ${role}`)
    }
    walkthrough.print('consumer', received(consumed))
  }

  walkthrough.narrate('A producer sends a, which is committed.')
  const a = outcomeOf(producer.send('orders', { value: 'a' }))
  await walkthrough.waitFor(() => consumed.includes('a'))
  await show()
  walkthrough.print('a, with acks=all', a.text)

  walkthrough.narrate(
    'Broker 1 is cut off from the other brokers and the metadata store, but clients still reach it.',
    'It appends b and c. It acknowledges b, because acks=1 does not wait for the followers.',
  )
  for (const other of ['broker-2', 'broker-3']) cluster.network.cut('broker-1', other)
  cluster.partitionFromStore(1)
  const b = outcomeOf(acksOneProducer.send('orders', { value: 'b' }))
  await cluster.time.untilTrue(() => !b.isPending)
  const c = outcomeOf(producer.send('orders', { value: 'c' }))
  await walkthrough.waitFor(() => walkthrough.replica(1, 'orders').logEndOffset === 3)
  await show()
  walkthrough.print('b, with acks=1', b.text)
  walkthrough.print('c, with acks=all', c.text)

  walkthrough.narrate(
    'The session of broker 1 ends, and the controller elects broker 2. Broker 1 does not know that,',
    'but it cannot commit anything. The producer retries c at broker 2.',
  )
  await walkthrough.waitFor(() => !c.isPending && consumed.includes('c'))
  await show()
  walkthrough.print('c, with acks=all', c.text)

  walkthrough.narrate(
    'The network heals. Broker 1 truncates its log to offset 1, fetches c, and rejoins the ISR.',
    'The record b is lost, although it was acknowledged. No consumer has seen it.',
  )
  for (const other of ['broker-2', 'broker-3']) cluster.network.heal('broker-1', other)
  cluster.healToStore(1)
  await walkthrough.waitFor(() => state().isr.length === 3)
  await show()
  return walkthrough.transcript
}
