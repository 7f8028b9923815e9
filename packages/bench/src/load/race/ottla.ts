/** The adapter for Ottla's client. */
import { Kafka } from '@ottla/client/kafka'
import type { RacingClient } from './racing-client.ts'

export const ottla: RacingClient = {
  async producer({ bootstrap, topic }, compression) {
    const producer = await new Kafka({ brokers: bootstrap }).producer({ compression })
    return async (values) => {
      if (values.length === 1) await producer.send(topic, { value: values[0]! })
      else
        await producer.sendBatch(
          topic,
          values.map((value) => ({ value })),
        )
    }
  },
  async consume({ bootstrap, topic, group }, onValue) {
    const consumer = await new Kafka({ brokers: bootstrap }).consumer({
      group,
      topics: [topic],
      from: 'beginning',
    })
    await consumer.forEach(({ value }) => {
      onValue(value)
    })
  },
}
