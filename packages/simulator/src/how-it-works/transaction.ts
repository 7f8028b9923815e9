/** The scenario of docs/how-it-works/transaction.md. */
import { deferred } from '@ottla/base'
import { Producer } from '@ottla/client/producer'
import { received, Walkthrough } from './walkthrough.ts'

export async function transaction(seed: number): Promise<string> {
  using walkthrough = await Walkthrough.start({ seed, brokers: 1 })
  const { time } = walkthrough.cluster
  const shop = await walkthrough.application()
  for (const topic of ['orders', 'invoices']) await walkthrough.createTopic(shop, topic)
  const committed = await walkthrough.consume('orders', { isolation: 'read_committed' })
  const uncommitted = await walkthrough.consume('orders', { isolation: 'read_uncommitted' })

  /** Sends a record to each topic in a transaction. Returns the function that commits it. */
  async function begin(producer: Producer, order: string): Promise<() => Promise<void>> {
    const mayCommit = deferred<void>()
    const ended = producer.transaction(async (open) => {
      await open.send('invoices', { value: order.toUpperCase() })
      await open.send('orders', { value: order })
      await mayCommit.promise
    })
    await walkthrough.waitFor(() => uncommitted.includes(order))
    return () => {
      mayCommit.resolve()
      return time.until(ended)
    }
  }

  async function show(): Promise<void> {
    for (const topic of ['invoices', 'orders']) {
      const replica = walkthrough.replica(1, topic)
      walkthrough.print(
        topic,
        `log ${await walkthrough.logOf(replica)}, last stable offset ${replica.lastStableOffset}`,
      )
    }
    walkthrough.print('read_uncommitted', received(uncommitted))
    walkthrough.print('read_committed', received(committed))
  }

  walkthrough.narrate(
    'A transaction sends A to invoices and a to orders. Another producer sends x without a transaction.',
    'Two consumers read orders. The open transaction also hides x from the one with read_committed.',
  )
  const producer = new Producer(shop.client, { transactionalId: 'shop' })
  const commitFirst = await begin(producer, 'a')
  await time.until(new Producer(shop.client).send('orders', { value: 'x' }))
  await walkthrough.waitFor(() => uncommitted.includes('x'))
  await show()

  walkthrough.narrate('The producer commits. Each partition gets a marker, and its last stable offset advances.')
  await commitFirst()
  await walkthrough.waitFor(() => committed.includes('x'))
  await show()

  walkthrough.narrate(
    'The next transaction sends B and b, and then hangs. A new instance with the same transactional ID',
    'starts, which aborts that transaction. The new instance commits C and c.',
  )
  const commitSecond = await begin(producer, 'b')
  const successor = new Producer((await walkthrough.application()).client, { transactionalId: 'shop' })
  const commitThird = await begin(successor, 'c')
  await commitThird()
  await walkthrough.waitFor(() => committed.includes('c'))
  await show()

  walkthrough.narrate('The old instance wakes up, and tries to commit. Its producer epoch is outdated.')
  const result = await commitSecond().then(
    () => 'has committed',
    (error: Error) => `fails with ${error.name}`,
  )
  walkthrough.print('old instance', result)
  return walkthrough.transcript
}
