/** The adapters for NATS's own client. They differ only in how they send a batch. The topic names a stream's subject. */
import type { RaceTarget, RacingClient } from './racing-client.ts'

export interface NatsConnection {
  close(): Promise<void>
}

export interface NatsTransport {
  connect(options: { servers: string; noAsyncTraces?: boolean }): Promise<NatsConnection>
}

interface JetStream {
  publish(subject: string, value: string): Promise<unknown>
  startBatch(
    subject: string,
    value: string,
  ): Promise<{ add(subject: string, value: string): void; commit(subject: string, value: string): Promise<unknown> }>
  readonly consumers: {
    get(stream: string): Promise<{
      consume(options: { max_messages: number; callback(message: { data: Uint8Array }): void }): Promise<unknown>
    }>
  }
}

/** The package's entry point `internal`, the only one that has fast ingest. */
interface JetStreamModule {
  jetstream(connection: NatsConnection, options: { timeout: number }): JetStream
  startFastIngest(
    ...start: [
      NatsConnection,
      subject: string,
      value: string,
      { allowGaps: false; ackInterval: number },
      timeoutMs: number,
    ]
  ): Promise<Record<'add' | 'last', (subject: string, value: string) => Promise<unknown>>>
}

interface Session {
  readonly module: JetStreamModule
  readonly connection: NatsConnection
  readonly stream: JetStream
  readonly subject: string
}

/** A server that fsyncs each message needs seconds for the batches of all callers. */
const TIMEOUT_MS = 120_000
/** Fast ingest then needs few acknowledgements for a batch. The server may lower it. */
const ACK_INTERVAL = 500
const PREFETCHED_MAX = 2000

/** Publishes each record without waiting for the previous one. */
export const nats = clientOf(({ stream, subject }, values) =>
  Promise.all(values.map((value) => stream.publish(subject, value))),
)

export const natsAtomic = clientOf(async ({ stream, subject }, values) => {
  const batch = await stream.startBatch(subject, values[0]!)
  for (const value of values.slice(1, -1)) batch.add(subject, value)
  await batch.commit(subject, values.at(-1)!)
})

export const natsFastIngest = clientOf(async ({ module, connection, subject }, values) => {
  const options = { allowGaps: false, ackInterval: ACK_INTERVAL } as const
  const batch = await module.startFastIngest(connection, subject, values[0]!, options, TIMEOUT_MS)
  for (const value of values.slice(1, -1)) await batch.add(subject, value)
  await batch.last(subject, values.at(-1)!)
})

function clientOf(sendBatch: (session: Session, values: readonly string[]) => Promise<unknown>): RacingClient {
  return {
    async producer(target) {
      const session = await connect(target)
      const { stream, subject } = session
      return (values) => (values.length === 1 ? stream.publish(subject, values[0]!) : sendBatch(session, values))
    },
    // An ordered consumer is the fastest kind, because it acknowledges nothing.
    async consume(target, onValue) {
      const consumer = await (await connect(target)).stream.consumers.get(target.topic)
      await consumer.consume({ max_messages: PREFETCHED_MAX, callback: ({ data }) => onValue(data) })
    },
  }
}

async function connect({ bootstrap, topic, load }: RaceTarget): Promise<Session> {
  const module = load('@nats-io/jetstream/internal') as JetStreamModule
  // Otherwise the client would capture a stack trace for each record.
  const options = { servers: bootstrap, noAsyncTraces: true }
  const connection = await (load('@nats-io/transport-node') as NatsTransport).connect(options)
  return { module, connection, stream: module.jetstream(connection, { timeout: TIMEOUT_MS }), subject: topic }
}
