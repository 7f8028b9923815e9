/** The adapter for @platformatic/kafka. */
import type { RacingClient } from './racing-client.ts'

interface Platformatic {
  readonly Producer: new (
    options: object,
  ) => {
    send(call: { messages: { topic: string; value: string }[]; acks: number; compression: string }): Promise<unknown>
  }
  readonly Consumer: new (options: object) => { consume(options: object): Promise<AsyncIterable<{ value: Buffer }>> }
  readonly stringSerializers: object
}

export const platformatic: RacingClient = {
  async producer({ load, bootstrap, topic }, compression) {
    const { Producer, stringSerializers } = load('@platformatic/kafka') as Platformatic
    const producer = new Producer({
      clientId: 'race',
      bootstrapBrokers: [bootstrap],
      serializers: stringSerializers,
    })
    return async (values) =>
      await producer.send({ messages: values.map((value) => ({ topic, value })), acks: -1, compression })
  },
  async consume({ load, bootstrap, topic, group }, onValue) {
    const { Consumer } = load('@platformatic/kafka') as Platformatic
    const consumer = new Consumer({ groupId: group, clientId: 'race', bootstrapBrokers: [bootstrap] })
    const stream = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: true })
    for await (const { value } of stream) onValue(value)
  },
}
