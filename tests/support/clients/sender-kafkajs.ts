/** A kafkajs producer. tests/compat/events/sender.ts describes the arguments, the input and the output. */
import kafkajs from 'kafkajs'
import { sendInput } from './sender-input.ts'

const [bootstrap = '', topic = '', mode, metadataAgeMs] = process.argv.slice(2)
const kafka = new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING })
const producer = kafka.producer({
  ...(mode === 'idempotent' ? { idempotent: true, maxInFlightRequests: 1 } : {}),
  ...(metadataAgeMs === undefined ? {} : { metadataMaxAge: Number(metadataAgeMs) }),
})
await producer.connect()
await sendInput((messages) => producer.send({ topic, messages }))
