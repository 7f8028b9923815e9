/** The scenario of docs/how-it-works/transaction.md. */
import { deferred } from '@ottla/base'
import { Producer } from '@ottla/client/producer'
import { received, Story } from './story.ts'

export async function transaction(seed: number): Promise<string> {
  using story = await Story.start({ seed, brokers: 1 })
  const { time } = story.cluster
  const shop = await story.application()
  for (const topic of ['orders', 'invoices']) await story.createTopic(shop, topic)
  const committed = await story.consume('orders', { isolation: 'read_committed' })
  const uncommitted = await story.consume('orders', { isolation: 'read_uncommitted' })

  /** Sends a record to each topic in a transaction. Returns the function that commits it. */
  async function begin(producer: Producer, order: string): Promise<() => Promise<void>> {
    const mayCommit = deferred<void>()
    const ended = producer.transaction(async (open) => {
      await open.send('invoices', { value: order.toUpperCase() })
      await open.send('orders', { value: order })
      await mayCommit.promise
    })
    await story.waitFor(() => uncommitted.includes(order))
    return () => {
      mayCommit.resolve()
      return time.until(ended)
    }
  }

  async function show(): Promise<void> {
    for (const topic of ['invoices', 'orders']) {
      const replica = story.replica(1, topic)
      story.print(topic, `log ${await story.logOf(replica)}, last stable offset ${replica.lastStableOffset}`)
    }
    story.print('read_uncommitted', received(uncommitted))
    story.print('read_committed', received(committed))
  }

  story.narrate(
    'A transaction sends A to invoices and a to orders. Another producer sends x without a transaction.',
    'Two consumers read orders. The open transaction also hides x from the one with read_committed.',
  )
  const producer = new Producer(shop.client, { transactionalId: 'shop' })
  const commitFirst = await begin(producer, 'a')
  await time.until(new Producer(shop.client).send('orders', { value: 'x' }))
  await story.waitFor(() => uncommitted.includes('x'))
  await show()

  story.narrate('The producer commits. Each partition gets a marker, and its last stable offset advances.')
  await commitFirst()
  await story.waitFor(() => committed.includes('x'))
  await show()

  story.narrate(
    'The next transaction sends B and b, and then hangs. A new instance with the same transactional ID',
    'starts, which aborts that transaction. The new instance commits C and c.',
  )
  const commitSecond = await begin(producer, 'b')
  const successor = new Producer((await story.application()).client, { transactionalId: 'shop' })
  const commitThird = await begin(successor, 'c')
  await commitThird()
  await story.waitFor(() => committed.includes('c'))
  await show()

  story.narrate('The old instance wakes up, and tries to commit. Its producer epoch is outdated.')
  const result = await commitSecond().then(
    () => 'has committed',
    (error: Error) => `fails with ${error.name}`,
  )
  story.print('old instance', result)
  return story.transcript
}
