/**
 * Ottla's client copies records in transactions, with both versions of the protocol. If OTTLA_KAFKA_JARS names the
 * directory of Kafka's jars, the tests also run against Apache Kafka, which takes a minute.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import { createTopics, listOffsets, updateFeatures } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { ProducerFencedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { ApacheKafka, kafkaObstacle } from '../../support/apache-kafka.ts'
import { maySkip } from '../../support/least-work.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const PARTITIONS = 3
const RECORDS = 600
/** The fraction of transactions that are made to fail after all their sends. */
const FAILING_SHARE = 0.3

const isForKafkaToo = process.env['OTTLA_KAFKA_JARS'] !== undefined || !maySkip()
const obstacle = isForKafkaToo ? kafkaObstacle() : 'OTTLA_KAFKA_JARS is not set'
const stack = new AsyncDisposableStack()
after(async () => await stack.disposeAsync())

/** Each broker is started by the first test that needs it, and is reused by the later tests. */
const CLUSTERS = {
  Ottla: {
    skip: false,
    start: async () => stack.use(await Broker.start({ storage: 'memory', port: 0 })),
  },
  'Apache Kafka': {
    skip: obstacle ?? false,
    start: async () => {
      const directory = stack.use(new TempDirectory('transactions'))
      return stack.use(await ApacheKafka.start({ directory: directory.path, jvm: ['-Xmx512M'] }))
    },
  },
} as const
const started = new Map<string, Promise<{ readonly bootstrap: string }>>()

/**
 * Waits for the transaction markers, which are written after the commit is acknowledged and make the records visible to
 * consumers.
 */
async function untilMarked(client: Client, topic: string): Promise<void> {
  const queries = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition, at: 'end' }) as const)
  const isMarked = async (): Promise<boolean> => {
    const ends = await listOffsets(client, queries)
    const stable = await listOffsets(client, queries, { isolation: 'read_committed' })
    return stable.every(({ offset }, index) => offset === ends[index]!.offset)
  }
  await waitUntil(`the transaction markers of "${topic}"`, isMarked)
}

async function committedValues(client: Client, topic: string): Promise<string[]> {
  await untilMarked(client, topic)
  return (await readValues(client, topic, { isolation: 'read_committed' })).sort()
}

for (const [name, version] of [
  ['Ottla', 2],
  ['Ottla', 1],
  ['Apache Kafka', 2],
  ['Apache Kafka', 1],
] as const) {
  const { skip, start } = CLUSTERS[name]
  test(`${name}: records are copied exactly once despite frequent aborts, with transaction.version=${version}`, {
    skip,
  }, async () => {
    const starting = started.get(name) ?? start()
    started.set(name, starting)
    const { bootstrap } = await starting
    if (version === 1) {
      await using admin = await openClient({ bootstrap })
      await updateFeatures(admin, [{ name: 'transaction.version', level: 1, direction: 'safe downgrade' }])
    }
    await using client = await openClient({ bootstrap })
    const [from, to, group] = ['in', 'out', 'copiers'].map((name) => `${name}-${version}`) as [string, string, string]
    for (const { error } of await createTopics(
      client,
      [from, to].map((name) => ({ name, partitions: PARTITIONS })),
    ))
      assert.equal(error, null)
    const values = Array.from({ length: RECORDS }, (_, index) => `${index}`.padStart(4, '0'))
    await using source = new Producer(client)
    for (let at = 0; at < RECORDS; at += 20) {
      await source.sendBatch(
        from,
        values.slice(at, at + 20).map((value) => ({ partition: (at / 20) % PARTITIONS, value })),
      )
    }
    const random = seededRandom(version)
    const failure = new Error('made to fail')
    const done = new AbortController()
    let [copied, failures] = [0, 0]
    await using producer = new Producer(client, { transactionalId: group })
    await using consumer = await GroupConsumer.join(client, {
      group,
      topics: [from],
      from: 'beginning',
      autoCommit: false,
      isolation: 'read_committed',
      partitionBytesMax: 500,
    })
    while (copied < RECORDS) {
      const copying = consumer.forEachBatch(
        async (batch) => {
          await producer.transaction(async (tx) => {
            const records = [...batch.records()].map(({ partition, value }) => ({ partition, value }))
            void tx.sendBatch(to, records)
            await tx.sendOffsets(consumer, batch)
            if (random.float() < FAILING_SHARE) throw failure
          })
          copied += [...batch.records()].length
          if (copied >= RECORDS) done.abort()
        },
        { signal: done.signal },
      )
      await copying.catch((error: unknown) => {
        if (error !== failure && !done.signal.aborted) throw error
        failures++
      })
    }
    assert.ok(failures > 1)
    assert.deepEqual(await committedValues(client, to), values)

    await using newer = new Producer(client, { transactionalId: group })
    await newer.transaction((tx) => tx.send(to, { value: 'newer' }))
    const stale = producer.transaction((tx) => tx.send(to, { value: 'late' }))
    await assert.rejects(stale, ProducerFencedError)
    assert.deepEqual(await committedValues(client, to), [...values, 'newer'])
  })
}
