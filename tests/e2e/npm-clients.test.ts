/**
 * The foreign clients from npm against a broker process. tests/compat has them with each codec, and beside Debian's
 * clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { BrokerProcess } from '../support/broker-process.ts'
import { reserveAddress } from '../support/ports.ts'
import { connect, createTopic } from '../support/requests.ts'
import { WRITERS } from '../support/round-trip-clients.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const TOPIC = { name: 'orders', partitions: 3 }
const CLIENTS = ['kafkajs', '@platformatic/kafka']

function linesOf(client: string): string[] {
  return Array.from({ length: 1000 }, (_, index) => `order ${index} from ${client}, für 5 €`)
}

test('a kafkajs group reads what the clients from npm wrote before a kill -9', async () => {
  using directory = new TempDirectory('npm-clients')
  const args = ['--set', 'group.initial.rebalance.delay.ms=0']
  const options = { dataDir: directory.of('data'), listen: await reserveAddress(), args }
  await using first = await BrokerProcess.start(options)
  await using connection = await connect(first)
  await createTopic(connection, TOPIC)
  for (const client of CLIENTS) {
    const journey = { bootstrap: first.bootstrap, topic: TOPIC.name, partitions: TOPIC.partitions }
    await WRITERS.find(({ name }) => name === client)!.write(journey, 'gzip', directory.write('lines', linesOf(client)))
  }
  await first.kill()

  await using second = await BrokerProcess.start(options)
  const kafka = new kafkajs.Kafka({ brokers: [second.bootstrap], logLevel: kafkajs.logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 50, retry: { retries: 20 } })
  await using _ = { [Symbol.asyncDispose]: () => consumer.disconnect() }
  await consumer.subscribe({ topics: [TOPIC.name], fromBeginning: true })
  const read: string[] = []
  await consumer.run({ eachMessage: async ({ message }) => void read.push(`${message.value}`) })
  const written = CLIENTS.flatMap(linesOf)
  await waitUntil('all records', () => read.length >= written.length)
  assert.deepEqual(read.toSorted(), written.toSorted())
})
