/**
 * Replays dead letters on three brokers, while a group of Java and a stream application read the same topic. Needs
 * `java`, Apache Kafka's jars and etcd.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { replayTopicOf } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { StreamsApp } from '@ottla/streams'
import { kafkaJars, kafkaObstacle, TOOL_JVM } from '../../support/apache-kafka.ts'
import { BrokerCluster, stateOf, untilIsr } from '../../support/broker-cluster.ts'
import { Child } from '../../support/child.ts'
import { OTTLA, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const RECORDS = 3_000
const KEYS = Array.from({ length: 30 }, (_, n) => `k${n}`)
const EACH = RECORDS / KEYS.length
const obstacle = kafkaObstacle()

test(
  'a replay reaches its group once and no other reader, through a killed command and a change of leader',
  obstacle === null ? {} : { skip: obstacle },
  async () => {
    const small = ['offsets.topic.num.partitions=3', 'transaction.state.log.num.partitions=3']
    const settings = [...small, 'default.replication.factor=3']
    await using cluster = await BrokerCluster.start({ brokers: 3, settings })
    using directory = new TempDirectory('replays')
    await using kafka = new Kafka({ brokers: cluster.bootstrap, onEvent() {} })
    const [admin, producer] = [await kafka.admin(), await kafka.producer()]
    await admin.createTopics(['orders', 'dead'].map((name) => ({ name, partitions: 3 })))
    const send = (values: readonly string[]) =>
      producer.sendBatch(
        'orders',
        values.map((value, n) => ({ key: KEYS[n % KEYS.length]!, value })),
      )
    const values = Array.from({ length: RECORDS }, (_, n) => `${n}`)
    await send(values)

    const ofJava: string[] = []
    const tool = [
      'java',
      ...TOOL_JVM,
      '-cp',
      `${await kafkaJars()}/*`,
      'org.apache.kafka.tools.consumer.ConsoleConsumer',
    ]
    const reading = [
      '--bootstrap-server',
      cluster.bootstrap,
      '--topic',
      'orders',
      '--group',
      'java',
      '--from-beginning',
    ]
    await using _java = new Child([...tool, ...reading], { onLine: (line) => ofJava.push(line) })
    const app = new StreamsApp({ id: 'totals' })
    const orders = new TypedTopic('orders', { key: formats.text, value: formats.text })
    const counts = app.stream(orders).groupByKey().count('counts')
    const running = await app.start({ kafka, stateDirectory: directory.path })

    await waitUntil('the stream', async () => (await running.query(counts).get('k0')) === EACH)

    let isFixed = false
    const repaired: string[] = []
    const consumer = await kafka.consumer({ group: 'billing', topics: ['orders'], from: 'beginning' })
    const letters: Promise<unknown>[] = []
    // The dead letters are awaited together, because a round trip for each would take most of the test's time.
    const quick = {
      send: async (...call: Parameters<typeof producer.send>) => void letters.push(producer.send(...call)),
    }
    void consumer.forEach(
      ({ value, replay }) => {
        assert.ok(isFixed)
        if (replay !== undefined) repaired.push(`${value}`)
      },
      { deadLetters: { producer: quick, topic: 'dead' } },
    )
    await waitUntil('the dead letters', () => letters.length === RECORDS)
    await Promise.all(letters)
    isFixed = true

    const replay = ['group', 'replay-dead-letters', 'billing', '--topic', 'dead', '--bootstrap', cluster.bootstrap]
    await using killed = new Child([OTTLA, ...replay])
    const name = replayTopicOf('billing', 'orders')
    const hasBegun = async (): Promise<boolean> => {
      const found = await admin.describeTopics([name]).catch(() => [])
      if (found[0]?.error !== null) return false
      const [end] = await admin.listOffsets([{ topic: name, partition: 0, at: 'end' }])
      return end!.offset > 0
    }
    await waitUntil('the first copy', hasBegun)
    await killed.stop('SIGKILL')
    const { leader } = await stateOf(await kafka.client(), name)
    for (const topic of ['orders', 'dead', name]) await untilIsr(await kafka.client(), topic, cluster.ids)
    await cluster.broker(leader).stop('SIGKILL')
    // The command fails while a partition has no leader.
    await waitUntil('a complete replay', async () => {
      const { exitCode, errors } = await run(OTTLA, replay)
      return exitCode === 0 ? { found: true } : { missing: errors }
    })
    await waitUntil('the replayed records', () => repaired.length >= RECORDS)

    // Whatever a replay had appended to the topic would precede these.
    await send(KEYS.map(() => 'end'))
    await waitUntil('the end in Java', () => ofJava.filter((line) => line === 'end').length >= KEYS.length)
    const totals = () =>
      Promise.all(
        KEYS.map((key) =>
          running
            .query(counts)
            .get(key)
            .catch(() => 0),
        ),
      )
    await waitUntil('the totals', async () => (await totals()).every((count) => count! > EACH))
    const ends = await admin.listOffsets([0, 1, 2].map((partition) => ({ topic: 'orders', partition, at: 'end' })))
    const stored = ends.reduce((sum, { offset }) => sum + offset, 0)
    assert.deepEqual([stored, await totals()], [RECORDS + KEYS.length, KEYS.map(() => EACH + 1)])
    assert.deepEqual(repaired.toSorted(), values.toSorted())
    assert.deepEqual(new Set(ofJava), new Set([...values, 'end']))
  },
)
