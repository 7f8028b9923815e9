/** The scenario of docs/how-it-works/crash.md. */
import { Producer } from '@ottla/client/producer'
import { type Outcome, outcomeOf, Walkthrough } from './walkthrough.ts'

export async function crash(seed: number): Promise<string> {
  using walkthrough = await Walkthrough.start({ seed, brokers: 1 })
  const { cluster } = walkthrough
  const disk = cluster.disk(1)
  const shop = await walkthrough.application()
  await walkthrough.createTopic(shop, 'orders')
  const producer = new Producer(shop.client)
  const replica = () => walkthrough.replica(1, 'orders')

  async function show(value: string, outcome: Outcome): Promise<void> {
    walkthrough.print(
      'broker',
      `log ${await walkthrough.logOf(replica())}, fsynced below ${replica().log.syncedOffset}`,
    )
    walkthrough.print('producer', `${value} is ${outcome.text}`)
  }

  async function restart({ power }: { power: boolean }): Promise<void> {
    cluster.crashBroker(1, { power })
    // The producer must not retry before the recovered log has been shown.
    cluster.network.cut(shop.host)
    disk.releaseSyncs()
    await cluster.startBroker(1)
    await walkthrough.waitFor(() => replica()?.isLeader)
  }

  async function retry(outcome: Outcome): Promise<void> {
    cluster.network.heal(shop.host)
    await walkthrough.waitFor(() => !outcome.isPending)
  }

  walkthrough.narrate('The producer sends a. The broker fsyncs it, and then acknowledges it.')
  const a = outcomeOf(producer.send('orders', { value: 'a' }))
  await walkthrough.waitFor(() => !a.isPending)
  await show('a', a)

  walkthrough.narrate('The producer sends b. The broker writes it to the page cache, but the fsync takes long.')
  disk.holdSyncs()
  const b = outcomeOf(producer.send('orders', { value: 'b' }))
  await walkthrough.waitFor(() => replica().logEndOffset === 2)
  await show('b', b)

  walkthrough.narrate(
    'The broker is killed, and restarts. The page cache has survived, so recovery finds b, and fsyncs it.',
  )
  await restart({ power: false })
  await show('b', b)

  walkthrough.narrate(
    'The producer retries b. The broker recognizes its sequence number, and does not append it again.',
  )
  await retry(b)
  await show('b', b)

  walkthrough.narrate(
    'The producer sends c, and the power fails before the fsync. The disk may now have all, part or',
    'none of c. In each case, the log is the same after the recovery and the retry.',
  )
  disk.holdSyncs()
  const c = outcomeOf(producer.send('orders', { value: 'c' }))
  await walkthrough.waitFor(() => replica().logEndOffset === 3)
  await restart({ power: true })
  await retry(c)
  await show('c', c)
  return walkthrough.transcript
}
