/**
 * The module `ottla/nestjs`: the Kafka transport for NestJS microservices, built on Ottla's client instead of kafkajs.
 *
 *     import { OttlaServer } from 'ottla/nestjs'
 *
 *     app.connectMicroservice({ strategy: new OttlaServer({ client: { brokers }, consumer: { groupId: 'billing' } }) })
 *
 * Messages, patterns, replies and errors behave as in NestJS's own transport, because its classes still handle them.
 * This module implements only the part of the kafkajs API that these classes use.
 */

import { ClientKafka, type KafkaOptions as NestKafkaOptions, ServerKafka } from '@nestjs/microservices'
import { checkNames } from '@ottla/client'
import type { DeadLetterOptions, ForEachOptions, GroupConsumerOptions } from '@ottla/client/consumer'
import type { Kafka, KafkaOptions } from '@ottla/client/kafka'
import { flagOf } from '@ottla/client/kafkajs/coercion'
import { backoffOf, consumerOptions, producerOptions } from '@ottla/client/kafkajs/options'
import type { ProducerOptions } from '@ottla/client/producer'
import { Connection, type ConnectionOptions } from './connection.ts'
import { KafkajsConsumer } from './consumer.ts'
import { KafkajsProducer } from './producer.ts'
import { ReplyConsumer } from './reply-consumer.ts'

type NestOptions = NonNullable<NestKafkaOptions['options']>

/** Native Ottla client options. They take precedence over kafkajs options. */
export interface OttlaOptions {
  /** Connection options, such as `waitForBrokersMs`, which defaults to 30,000 here. */
  readonly client?: Partial<Omit<KafkaOptions, 'brokers' | 'clientId'>>
  /** Options for a server's group consumer. */
  readonly consumer?: Partial<
    Omit<GroupConsumerOptions, 'group' | 'topics' | 'pattern' | 'onAssigned' | 'onRevoked' | 'onLost'>
  >
  /** Options for the producer that sends requests, events and replies. */
  readonly producer?: ProducerOptions
  /**
   * The maximum number of attempts for a message. Default: unlimited, as with kafkajs. After the last attempt the
   * message goes to `deadLetters`.
   */
  readonly attempts?: number
  /** The initial and maximum retry backoff, in ms. Default: 300 to 30,000. */
  readonly backoff?: ForEachOptions['backoff']
  /** The topic for messages whose last attempt has failed. With this option, `attempts` defaults to 5. */
  readonly deadLetters?: DeadLetterOptions['topic']
}

/** The options of NestJS's Kafka transport, plus the options of Ottla's client. */
export interface OttlaTransportOptions extends NestOptions {
  /** Additional options that NestJS's own transport does not have. */
  readonly ottla?: OttlaOptions
}

const TRANSPORT_NAMES: Record<keyof OttlaTransportOptions, boolean> = {
  postfixId: true,
  client: true,
  consumer: true,
  run: true,
  subscribe: true,
  producer: true,
  send: true,
  serializer: true,
  deserializer: true,
  parser: true,
  producerOnlyMode: true,
  gracePeriod: true,
  ottla: true,
}
const OTTLA_NAMES: Record<keyof OttlaOptions, boolean> = {
  client: true,
  consumer: true,
  producer: true,
  attempts: true,
  backoff: true,
  deadLetters: true,
}
/** An option of kafkajs with the value false is valid, but the client does not need it. */
const RUN_NAMES = {
  autoCommit: true,
  autoCommitInterval: true,
  partitionsConsumedConcurrently: true,
  autoCommitThreshold: false,
  eachBatchAutoResolve: false,
}

/** The default number of attempts with a dead-letter topic. */
const ATTEMPTS = 5

/**
 * The transport strategy for a microservice. It replaces `transport: Transport.KAFKA`.
 *
 * `listen()` resolves when the server has partitions, or after 5 seconds without any. `app.close()` waits for the
 * running handlers, so a handler must not await it. The consumer of a `KafkaContext` has `commitOffsets`, `seek`,
 * `pause`, `resume` and `paused`, and its producer has `send` and `sendBatch`.
 */
export class OttlaServer extends ServerKafka {
  #connection: Connection | null = null

  constructor(options: OttlaTransportOptions) {
    super(options)
    checkTransportOptions('OttlaServer', options)
  }

  /** Returns the `Kafka` instance that this server uses. Throws if the server is not listening. */
  override unwrap<T = Kafka>(): T {
    return unwrapped(this.#connection) as T
  }

  /** @internal */
  override createClient<T>(): Promise<T> {
    const options: OttlaTransportOptions = this.options
    const { brokers, clientId, logger: log } = this
    const connection = newConnection(options, { brokers, clientId, log })
    this.#connection = connection
    const producer = newProducer(connection, options)
    const consumer = (given: Given): KafkajsConsumer => newConsumer(connection, { given, options, producer })
    return notAwaited({ producer: () => producer, consumer })
  }

  /** NestJS 10 and 11 load kafkajs through this method. @internal */
  protected override loadPackage<T>(): T {
    return {} as T
  }
}

/** The client of a microservice: `customClass: OttlaClient` replaces `transport: Transport.KAFKA`. */
export class OttlaClient extends ClientKafka {
  /**
   * This declaration exists only for the compiler: with the field type inherited from ClientKafka, the class is not
   * assignable to `customClass`.
   */
  declare protected _status$: never
  #connection: Connection | null = null

  constructor(options: OttlaTransportOptions) {
    super(options)
    checkTransportOptions('OttlaClient', options)
  }

  /** Returns the `Kafka` instance that this client uses. Throws if the client is not connected. */
  override unwrap<T = Kafka>(): T {
    return unwrapped(this.#connection) as T
  }

  /** @internal */
  override createClient<T>(): Promise<T> {
    const options: OttlaTransportOptions = this.options
    const { brokers, clientId, logger: log } = this
    const connection = newConnection(options, { brokers, clientId, log })
    this.#connection = connection
    return notAwaited({
      producer: () => newProducer(connection, options),
      consumer: () => new ReplyConsumer(connection),
    })
  }
}

type Given = Readonly<Record<string, unknown>>

/** The options of the client, the consumer and the producer are passed on, and are checked there. */
function checkTransportOptions(of: string, options: OttlaTransportOptions | undefined): void {
  checkNames(of, options, TRANSPORT_NAMES)
  const parts = {
    ottla: OTTLA_NAMES,
    run: RUN_NAMES,
    subscribe: { fromBeginning: true },
    send: { acks: true, compression: true, timeout: false },
  }
  for (const [name, known] of Object.entries(parts))
    checkNames(`"${name}" of ${of}`, options?.[name as keyof typeof parts], known)
}

/** Returns the client itself, typed as a promise, because NestJS 12 awaits the result but NestJS 10 and 11 do not. */
function notAwaited<T>(client: object): Promise<T> {
  return client as Promise<T>
}

function newConnection(
  { client, ottla }: OttlaTransportOptions,
  of: Pick<ConnectionOptions, 'brokers' | 'clientId' | 'log'>,
): Connection {
  const { brokers: _ofNest, clientId: _withItsEnd, ...rest } = (client ?? {}) as Given
  return new Connection({ ...of, client: rest, own: ottla?.client ?? {} })
}

function newProducer(connection: Connection, { producer, ottla }: OttlaTransportOptions): KafkajsProducer {
  return new KafkajsProducer(connection, { ...producerOptions((producer ?? {}) as Given), ...ottla?.producer })
}

function newConsumer(
  connection: Connection,
  {
    given,
    options: { ottla = {} },
    producer,
  }: { given: Given; options: OttlaTransportOptions; producer: KafkajsProducer },
): KafkajsConsumer {
  const { deadLetters: topic, backoff = backoffOf(given['retry']), attempts } = ottla
  const send = producer.sendRecord.bind(producer)
  return new KafkajsConsumer(connection, {
    consumer: { assignors: ['RoundRobinAssigner'], ...consumerOptions(given), ...ottla.consumer },
    forEach:
      topic === undefined
        ? { backoff, attempts: attempts ?? Number.POSITIVE_INFINITY }
        : { backoff, attempts: attempts ?? ATTEMPTS, deadLetters: { topic, producer: { send } } },
    createsTopics: flagOf(given['allowAutoTopicCreation'], true),
  })
}

function unwrapped(connection: Connection | null): Kafka {
  if (connection === null) throw new Error('The client is not initialized: call connect() or listen() first')
  return connection.kafka
}
