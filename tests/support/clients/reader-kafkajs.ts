/** A kafkajs consumer or copier. tests/compat/events/reader.ts describes the arguments and the output. */
import kafkajs from 'kafkajs'

const [bootstrap = '', topic = '', groupId = '', metadataAgeMs, target = '', transactionalId] = process.argv.slice(2)
const kafka = new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING })
const producer = transactionalId ? kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 }) : null
const consumer = kafka.consumer({ groupId, ...(metadataAgeMs ? { metadataMaxAge: Number(metadataAgeMs) } : {}) })
consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
  if (!restart) exitWith(error)
})
await producer?.connect()
await consumer.connect()
await consumer.subscribe({ topic, fromBeginning: true })
await consumer.run({
  autoCommit: false,
  async eachBatch({ batch }) {
    const keys = batch.messages.map(({ key }) => String(key))
    const position = { partition: batch.partition, offset: `${Number(batch.lastOffset()) + 1}` }
    console.log('read', ...keys)
    try {
      await (producer === null ? consumer.commitOffsets([{ topic, ...position }]) : copy(keys, position))
      console.log('committed', ...keys)
    } catch (error) {
      console.log('failed', String(error))
      // This restarts the consumer, which otherwise keeps its old coordinator.
      if ((error as Error).name === 'KafkaJSNumberOfRetriesExceeded') throw error
      consumer.seek({ topic, partition: batch.partition, offset: batch.messages[0]!.offset })
    }
  },
})

async function copy(keys: readonly string[], position: { partition: number; offset: string }): Promise<void> {
  const transaction = await producer!.transaction()
  try {
    await transaction.send({ topic: target, messages: keys.map((key) => ({ key, value: key })) })
    await transaction.sendOffsets({ consumerGroupId: groupId, topics: [{ topic, partitions: [position] }] })
    await transaction.commit()
  } catch (error) {
    await transaction.abort().catch(() => exitWith(error))
    throw error
  }
}

function exitWith(error: unknown): never {
  console.error(String(error))
  process.exit(1)
}
