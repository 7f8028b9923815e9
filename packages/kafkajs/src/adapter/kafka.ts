/**
 * The class from which programs start. Tracing libraries replace methods of its prototype, and of the plain objects
 * that it returns.
 */
import type * as Api from '../../types/index.js'
import { createAdmin } from './admin/admin.ts'
import { Connection, type ConnectionOptions, checkSupported } from './connection.ts'
import { createConsumer } from './consumer/consumer.ts'
import { createLogger } from './logger.ts'
import { portsOf } from './ports.ts'
import { createProducer } from './producer.ts'
import { traceableConsumer, traceableProducer } from './tracers.ts'
import type { OnCommitted } from './transaction.ts'

/**
 * The key of the state. A #private field would fail in the proxies of dependency injection, and a name could clash with
 * a subclass.
 */
const STATE = Symbol('state')

interface State extends Pick<ConnectionOptions, 'config' | 'logger' | 'ports'> {
  /** The running consumers, which learn of the offsets that transactions commit. */
  readonly commitListeners: Set<OnCommitted>
}

export class Kafka {
  private readonly [STATE]: State

  constructor(given: Api.KafkaConfig) {
    const config = { ...given }
    checkSupported(config)
    const ports = portsOf(config)
    const logger = createLogger({ level: config.logLevel, logCreator: config.logCreator, clock: ports.clock })
    this[STATE] = { config, logger, ports, commitListeners: new Set() }
  }

  producer(config: Api.ProducerConfig = {}): Api.Producer {
    const { retry, metadataMaxAge, maxInFlightRequests } = config
    const connection = new Connection({ ...this[STATE], role: 'producer', retry, metadataMaxAge, maxInFlightRequests })
    const producer = createProducer(connection, config, (groupId, offsets) => {
      for (const listener of this[STATE].commitListeners) listener(groupId, offsets)
    })
    return traceableProducer(producer, connection)
  }

  consumer(config = {} as Api.ConsumerConfig): Api.Consumer {
    // Without its own `retry`, a consumer has five retries, whatever the number in the options of `Kafka` is.
    const { retry = { retries: 5 }, metadataMaxAge, maxInFlightRequests } = config
    const connection = new Connection({ ...this[STATE], role: 'consumer', retry, metadataMaxAge, maxInFlightRequests })
    return traceableConsumer(createConsumer(connection, config, this[STATE].commitListeners), connection)
  }

  admin({ retry }: Api.AdminConfig = {}): Api.Admin {
    return createAdmin(new Connection({ ...this[STATE], role: 'admin', retry }))
  }

  logger(): Api.Logger {
    return this[STATE].logger
  }
}
