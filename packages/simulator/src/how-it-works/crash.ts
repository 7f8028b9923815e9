/** The scenario of docs/how-it-works/crash.md. */
import { Producer } from '@ottla/client/producer'
import { type Outcome, outcomeOf, Story } from './story.ts'

export async function crash(seed: number): Promise<string> {
  using story = await Story.start({ seed, brokers: 1 })
  const { cluster } = story
  const disk = cluster.disk(1)
  const shop = await story.application()
  await story.createTopic(shop, 'orders')
  const producer = new Producer(shop.client)
  const replica = () => story.replica(1, 'orders')

  async function show(value: string, outcome: Outcome): Promise<void> {
    story.print('broker', `log ${await story.logOf(replica())}, fsynced below ${replica().log.syncedOffset}`)
    story.print('producer', `${value} is ${outcome.text}`)
  }

  async function restart({ power }: { power: boolean }): Promise<void> {
    cluster.crashBroker(1, { power })
    // The producer must not retry before the recovered log has been shown.
    cluster.network.cut(shop.host)
    disk.releaseSyncs()
    await cluster.startBroker(1)
    await story.waitFor(() => replica()?.isLeader)
  }

  async function retry(outcome: Outcome): Promise<void> {
    cluster.network.heal(shop.host)
    await story.waitFor(() => !outcome.isPending)
  }

  story.narrate('The producer sends a. The broker fsyncs it, and then acknowledges it.')
  const a = outcomeOf(producer.send('orders', { value: 'a' }))
  await story.waitFor(() => !a.isPending)
  await show('a', a)

  story.narrate('The producer sends b. The broker writes it to the page cache, but the fsync takes long.')
  disk.holdSyncs()
  const b = outcomeOf(producer.send('orders', { value: 'b' }))
  await story.waitFor(() => replica().logEndOffset === 2)
  await show('b', b)

  story.narrate('The broker is killed, and restarts. The page cache has survived, so recovery finds b, and fsyncs it.')
  await restart({ power: false })
  await show('b', b)

  story.narrate('The producer retries b. The broker recognizes its sequence number, and does not append it again.')
  await retry(b)
  await show('b', b)

  story.narrate(
    'The producer sends c, and the power fails before the fsync. The disk may now have all, part or',
    'none of c. In each case, the log is the same after the recovery and the retry.',
  )
  disk.holdSyncs()
  const c = outcomeOf(producer.send('orders', { value: 'c' }))
  await story.waitFor(() => replica().logEndOffset === 3)
  await restart({ power: true })
  await retry(c)
  await show('c', c)
  return story.transcript
}
