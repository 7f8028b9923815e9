/**
 * The adapter for kafka-ts, which delivers batches of records with string values, and produces only without
 * compression.
 */
import type { RacingClient } from './racing-client.ts'

interface KafkaTs {
  createKafkaClient(options: object): {
    createProducer(options: object): { send(messages: { topic: string; value: string }[]): Promise<void> }
    startConsumer(options: object): Promise<unknown>
  }
  setLogger(logger: object): void
}

/** The value of `fromTimestamp` that selects the earliest offset. */
const EARLIEST = -2n

function clientOf({ load, bootstrap }: { load: (name: string) => unknown; bootstrap: string }) {
  const module = load('kafka-ts') as KafkaTs
  const ignore = (): void => {}
  module.setLogger({ debug: ignore, info: ignore, warn: ignore, error: ignore })
  const [host, port] = bootstrap.split(':')
  return module.createKafkaClient({ clientId: 'race', bootstrapServers: [{ host, port: Number(port) }] })
}

export const kafkaTs: RacingClient = {
  async producer(target) {
    const producer = clientOf(target).createProducer({})
    const { topic } = target
    return async (values) => await producer.send(values.map((value) => ({ topic, value })))
  },
  async consume(target, onValue) {
    await clientOf(target).startConsumer({
      groupId: target.group,
      topics: [target.topic],
      fromTimestamp: EARLIEST,
      onBatch: async (messages: readonly { value: string | null }[]) => {
        for (const { value } of messages) onValue(value)
      },
    })
  },
}
