/** The scenario of docs/how-it-works/rebalance.md. */
import { listGroupOffsets } from '@ottla/client/admin'
import { GroupConsumer, type GroupPartition } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { Walkthrough } from './walkthrough.ts'

export async function rebalance(seed: number): Promise<string> {
  using walkthrough = await Walkthrough.start({ seed, brokers: 1 })
  const { time, clients } = walkthrough.cluster
  const shop = await walkthrough.application()
  await walkthrough.createTopic(shop, 'orders', { partitions: 2 })
  const producer = new Producer(shop.client)
  const processed: string[] = []

  /** Starts a member that commits after each record. It is killed instead of committing `fatalValue`. */
  async function join(name: string, fatalValue?: string): Promise<GroupConsumer> {
    const { host, client } = await walkthrough.application()
    const report = (verb: string) => (partitions: readonly GroupPartition[]) => {
      for (const partition of partitions.map((each) => each.partition).toSorted())
        walkthrough.print(name, `${verb} partition ${partition}`)
    }
    const consumer = await time.until(
      GroupConsumer.join(client, {
        group: 'billing',
        topics: ['orders'],
        from: 'beginning',
        autoCommit: false,
        onAssigned: report('is assigned'),
        onRevoked: report('revokes'),
      }),
    )
    const consuming = consumer.forEach(async ({ value, partition, offset }, context) => {
      walkthrough.print(name, `processes ${value} (partition ${partition}, offset ${offset})`)
      processed.push(String(value))
      if (String(value) === fatalValue) clients.crash(host)
      await context.commit()
    })
    consuming.catch((error) => walkthrough.print(name, `fails: ${error}`))
    await walkthrough.waitFor(() => consumer.assignment.length > 0)
    return consumer
  }

  async function send(value: string, partition: number): Promise<void> {
    await time.until(producer.send('orders', { value, partition }))
    await walkthrough.waitFor(() => processed.includes(value))
  }

  async function showOffsets(): Promise<void> {
    const offsets = await time.until(listGroupOffsets(shop.client, 'billing'))
    const sorted = offsets.toSorted((a, b) => a.partition - b.partition)
    walkthrough.print(
      'committed offsets',
      sorted.map((one) => `${one.offset} for partition ${one.partition}`).join(', '),
    )
  }

  walkthrough.narrate('Member A joins the empty group, and gets both partitions. It commits after each record.')
  const first = await join('member A')
  await send('a', 0)
  await send('b', 1)
  await showOffsets()

  walkthrough.narrate('Member B joins. It gets a partition only after A has revoked it. A keeps the other one.')
  await join('member B', 'd')

  walkthrough.narrate('B continues at the committed offset, so b is not processed again.')
  await send('c', 1)

  walkthrough.narrate('B processes d, and is killed before it commits. Its partition waits, while A keeps working.')
  await send('d', 1)
  await send('e', 0)
  await showOffsets()

  walkthrough.narrate('The session of B expires. A gets the partition back, and processes d a second time.')
  await walkthrough.waitFor(() => first.assignment.length === 2)
  await showOffsets()
  return walkthrough.transcript
}
