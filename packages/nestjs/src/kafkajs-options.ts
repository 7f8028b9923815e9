/**
 * Owns the names of kafkajs's options, which NestJS applications have in their settings, and what they are called in Ottla's
 * client. An option of another name is handed on as it is, and Ottla's client refuses it if it does not know it.
 */

import type { Backoff, SaslOptions, SaslTokenOptions } from '@ottla/client'
import type { GroupConsumerOptions } from '@ottla/client/consumer'
import type { KafkaOptions } from '@ottla/client/kafka'
import type { ProducerOptions } from '@ottla/client/producer'

type Given = Readonly<Record<string, unknown>>
/** Null: there is nothing to set here, because the client does it by itself, or has no such limit. */
type Names = Readonly<Record<string, string | null>>

const CLIENT: Names = {
  connectionTimeout: 'connectTimeoutMs',
  requestTimeout: 'requestTimeoutMs',
  authenticationTimeout: null,
  reauthenticationThreshold: null,
  enforceRequestTimeout: null,
  logLevel: null,
  logCreator: null,
}

const CONSUMER: Names = {
  sessionTimeout: 'sessionTimeoutMs',
  rebalanceTimeout: 'rebalanceTimeoutMs',
  heartbeatInterval: 'heartbeatIntervalMs',
  maxBytesPerPartition: 'partitionBytesMax',
  minBytes: 'fetchBytesMin',
  maxBytes: 'fetchBytesMax',
  maxWaitTimeInMs: 'fetchWaitMs',
  rackId: 'rack',
  // The broker decides with the consumer protocol. With the classic one, the group's other members may be of kafkajs.
  partitionAssigners: null,
  metadataMaxAge: null,
  maxInFlightRequests: null,
  allowAutoTopicCreation: null,
}

const PRODUCER: Names = {
  allowAutoTopicCreation: 'autoCreateTopics',
  transactionalId: 'transactionalId',
  transactionTimeout: 'transactionTimeoutMs',
  retry: null,
  metadataMaxAge: null,
  idempotent: null,
  maxInFlightRequests: null,
}

/** kafkajs's defaults, in ms. */
const FIRST_MS = 300
const MAX_MS = 30_000

export function clientOptions({ ssl, sasl, retry, ...rest }: Given): Omit<KafkaOptions, 'brokers'> {
  return {
    ...renamed(rest, CLIENT),
    ...(ssl === undefined ? {} : { ssl: sslOptions(ssl as boolean | Given) }),
    ...(sasl === undefined ? {} : { sasl: saslOptions(sasl as Given) }),
    ...(retry === undefined ? {} : { backoff: backoffOf(retry) }),
  }
}

export function consumerOptions({
  groupId,
  readUncommitted,
  retry: _ofHandlers,
  ...rest
}: Given): Omit<GroupConsumerOptions, 'topics' | 'pattern'> {
  return {
    group: groupId as string,
    isolation: readUncommitted === true ? 'read_uncommitted' : 'read_committed',
    ...renamed(rest, CONSUMER),
  }
}

export function producerOptions({ createPartitioner, ...rest }: Given): ProducerOptions {
  return {
    ...renamed(rest, PRODUCER),
    ...(createPartitioner === undefined ? {} : { partitioner: partitioner(createPartitioner as Partitioner) }),
  }
}

export function backoffOf(retry: unknown): Backoff {
  const { initialRetryTime = FIRST_MS, maxRetryTime = MAX_MS } = (retry ?? {}) as Record<string, number>
  return { firstMs: initialRetryTime, maxMs: maxRetryTime }
}

function renamed(options: Given, names: Names): object {
  const entries = Object.entries(options).flatMap(([name, value]) => {
    const ours = Object.hasOwn(names, name) ? names[name]! : name
    return ours === null || value === undefined ? [] : [[ours, value] as const]
  })
  return Object.fromEntries(entries)
}

/** That certificates are checked is the only way here. Everything else that Node knows is refused by name. */
function sslOptions(ssl: boolean | Given): boolean | object {
  if (typeof ssl === 'boolean') return ssl
  const { rejectUnauthorized, ...rest } = ssl
  return rejectUnauthorized === true || rejectUnauthorized === undefined ? rest : ssl
}

function saslOptions({ oauthBearerProvider, ...rest }: Given): SaslOptions | SaslTokenOptions {
  if (oauthBearerProvider === undefined) return rest as unknown as SaslOptions
  const provide = oauthBearerProvider as () => Promise<{ value: string }>
  return { mechanism: 'oauthbearer', token: async () => (await provide()).value }
}

type Partitioner = () => (record: {
  readonly topic: string
  readonly partitionMetadata: readonly { readonly partitionId: number; readonly leader: number }[]
  readonly message: object
}) => number

function partitioner(create: Partitioner): NonNullable<ProducerOptions['partitioner']> {
  const choose = create()
  return (record, { name: topic, partitionCount }) => {
    const { headers = [], timestampMs, ...message } = record
    return choose({
      topic,
      partitionMetadata: Array.from({ length: partitionCount }, (_, partitionId) => ({ partitionId, leader: 0 })),
      message: {
        ...message,
        headers: Object.fromEntries(headers.map(({ key, value }) => [key, value])),
        ...(timestampMs === undefined ? {} : { timestamp: `${timestampMs}` }),
      },
    })
  }
}
