/**
 * The adapter for kafkajs, and for Confluent's client, which has the same interface but nests its options in an object.
 */
import type { RaceTarget, RacingClient } from './racing-client.ts'

interface KafkaJs {
  readonly Kafka: new (options: object) => Client
  readonly logLevel: { readonly NOTHING: number }
  readonly CompressionTypes: { readonly LZ4: never; readonly None: never }
  readonly CompressionCodecs: Record<string, unknown>
}

interface Client {
  producer(options?: object): {
    connect(): Promise<void>
    send(call: { topic: string; messages: { value: string }[]; compression?: unknown }): Promise<unknown>
  }
  consumer(options: object): {
    connect(): Promise<void>
    subscribe(options: object): Promise<void>
    run(options: object): Promise<void>
  }
}

interface Lz4 {
  compressFrameSync(bytes: Buffer): Buffer
  decompressFrameSync(bytes: Buffer): Buffer
}

function withLz4({ load }: RaceTarget): KafkaJs {
  const module = load('kafkajs') as KafkaJs
  const lz4 = load('lz4-napi') as Lz4
  module.CompressionCodecs[module.CompressionTypes.LZ4] = () => ({
    compress: async ({ buffer }: { buffer: Buffer }) => lz4.compressFrameSync(buffer),
    decompress: async (bytes: Buffer) => lz4.decompressFrameSync(bytes),
  })
  return module
}

function clientOf(target: RaceTarget): { client: Client; module: KafkaJs } {
  const module = withLz4(target)
  return { client: new module.Kafka({ brokers: [target.bootstrap], logLevel: module.logLevel.NOTHING }), module }
}

export const kafkajs: RacingClient = {
  async producer(target, codec) {
    const { client, module } = clientOf(target)
    const compression = codec === 'lz4' ? module.CompressionTypes.LZ4 : module.CompressionTypes.None
    const producer = client.producer()
    await producer.connect()
    const { topic } = target
    return async (values) => await producer.send({ topic, compression, messages: values.map((value) => ({ value })) })
  },
  async consume(target, onValue) {
    const { topic, partitions, group } = target
    const consumer = clientOf(target).client.consumer({ groupId: group })
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    await consumer.run({ partitionsConsumedConcurrently: partitions, eachMessage: eachMessage(onValue) })
  },
}

export const confluent: RacingClient = {
  async producer(target, codec) {
    const producer = confluentClient(target).producer({ kafkaJS: { compression: codec } })
    await producer.connect()
    const { topic } = target
    return async (values) => await producer.send({ topic, messages: values.map((value) => ({ value })) })
  },
  async consume(target, onValue) {
    const { topic, partitions, group } = target
    const consumer = confluentClient(target).consumer({ kafkaJS: { groupId: group, fromBeginning: true } })
    await consumer.connect()
    await consumer.subscribe({ topics: [topic] })
    await consumer.run({ partitionsConsumedConcurrently: partitions, eachMessage: eachMessage(onValue) })
  },
}

function confluentClient({ load, bootstrap }: RaceTarget): Client {
  const { KafkaJS } = load('@confluentinc/kafka-javascript') as { KafkaJS: KafkaJs }
  return new KafkaJS.Kafka({ kafkaJS: { brokers: [bootstrap], logLevel: KafkaJS.logLevel.NOTHING } })
}

function eachMessage(onValue: (value: Buffer | null) => void) {
  return async ({ message }: { message: { value: Buffer | null } }) => onValue(message.value)
}
