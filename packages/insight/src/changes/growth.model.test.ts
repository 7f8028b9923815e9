import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { createTopics } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import { executeGrowth } from './growth.ts'
import { planGrowth } from './growth-plan.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
/** The backlog of one write outlasts the quiet time. The other partitions are fast, so they would overtake a backlog. */
const SLOW_HANDLER_MS = 4_000

class Reader {
  readonly name: string
  /** By key, the versions in the order in which they were processed. */
  readonly seen = new Map<string, number[]>(KEYS.map((key) => [key, []]))
  readonly #cluster: TwoBrokers
  #consumer: GroupConsumer | null = null

  constructor(cluster: TwoBrokers, name: string) {
    this.#cluster = cluster
    this.name = name
  }

  async start(): Promise<boolean> {
    if (this.#consumer !== null) return false
    const { client, time } = this.#cluster
    const options = { group: this.name, topics: ['t'], isolation: 'read_committed' } as const
    this.#consumer = await GroupConsumer.join(client, { ...options, from: 'beginning' })
    await this.#consumer.ready()
    const handle = async ({
      key,
      value,
      partition,
    }: {
      key: Buffer | null
      value: Buffer | null
      partition: number
    }) => {
      if (partition === 0) await time.sleep(SLOW_HANDLER_MS)
      this.seen.get(String(key))!.push(Number(String(value)))
    }
    void this.#consumer.forEach(handle, { concurrency: 4 })
    return true
  }

  async stop(): Promise<boolean> {
    const consumer = this.#consumer
    this.#consumer = null
    await consumer?.[Symbol.asyncDispose]()
    return consumer !== null
  }
}

async function run(cluster: TwoBrokers, walk: Walk): Promise<void> {
  const { client, time, faults } = cluster
  const topic = { name: 't', count: 1 }
  await createTopics(client, [{ name: topic.name, partitions: 1 }])
  const readers = ['g', 'h'].map((group) => new Reader(cluster, group))
  const versions: number[] = []
  const write = async (how: 'plain' | 'commit' | 'abort'): Promise<void> => {
    await client.metadata.refresh()
    await using producer = new Producer(client, how === 'plain' ? {} : { transactionalId: 'writer' })
    const version = how === 'abort' ? -1 : versions.push(versions.length + 1)
    const records = KEYS.map((key) => ({ key, value: String(version) }))
    if (how === 'plain') return void (await producer.sendBatch(topic.name, records))
    const ending = producer.transaction(async (transaction) => {
      await transaction.sendBatch(topic.name, records)
      if (how === 'abort') throw new Error('aborted')
    })
    await (how === 'abort' ? assert.rejects(ending, /aborted/) : ending)
  }
  const grow = async (timeoutMs: number): Promise<boolean> => {
    const access = { client, memory: new ClusterMemory(time) }
    const words = { keep: '', ignore: '' }
    const growth = { topic: topic.name, total: topic.count + 1, order: 'keep', words, timeoutMs } as const
    if (walk.oneIn(3, 'its response is lost')) faults.loseResponse(CreatePartitions)
    try {
      await executeGrowth(access, await planGrowth(access, growth), growth)
    } catch (error) {
      assert.equal((error as { code?: string }).code, 'ORDER_TIMED_OUT', String(error))
      walk.note('timed out')
      return false
    } finally {
      faults.clear()
    }
    topic.count++
    await write('plain')
    return true
  }
  const check = (): void => {
    for (const { name, seen } of readers)
      for (const [key, all] of seen) assert.deepEqual(all, versions.slice(0, all.length), `${name} ${key}`)
  }

  for (const reader of readers) await reader.start()
  await write('plain')
  // A group exists for the plan once it has committed.
  await time.sleep(SLOW_HANDLER_MS + 6_000)
  await walk.take(
    7,
    {
      'a producer writes each key': [2, () => write(walk.pick(['plain', 'commit', 'abort']))],
      'a group stops': () => walk.pick(readers).stop(),
      'a group starts': () => walk.pick(readers).start(),
      'the topic grows, or times out': [2, async () => void (await grow(walk.pick([15_000, 45_000])))],
    },
    check,
  )
  await write(walk.pick(['commit', 'abort']))
  for (const reader of readers) await reader.start()
  assert.ok(await grow(300_000), 'the growth succeeds when all groups run')
  while (readers.some(({ seen }) => seen.values().some(({ length }) => length < versions.length))) {
    await time.sleep(1_000)
    check()
  }
  for (const reader of readers) await reader.stop()
}

test('no key is reordered or lost while a topic grows under real consumers', async (t) => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 40 : 3 }, (walk) =>
    onTwoBrokers((cluster) => run(cluster, walk))(t),
  )
})
