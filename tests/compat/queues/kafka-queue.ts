/**
 * A queue made of a topic and a share group, on any Kafka-compatible broker. Producers and workers use Ottla's client.
 */
import { Kafka } from '@ottla/client/kafka'
import type { JobQueue } from './job-queue.ts'

const PARTITIONS = 6
/** The number of records that a worker fetches at a time. RabbitMQ's workers prefetch the same number. */
export const TAKEN_MAX = 100
/** The maximum number of unacknowledged records in flight. */
const UNCONFIRMED_MAX = 10_000

export async function kafkaQueue(bootstrap: string, name: string): Promise<JobQueue> {
  const kafka = new Kafka({ brokers: bootstrap })
  const admin = await kafka.admin()
  await admin.createTopics([{ name, partitions: PARTITIONS }])
  const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
  await admin.incrementalAlterConfigs([{ resource: { type: 'group', name }, changes }])
  const clients = [kafka]
  const ending = new AbortController()
  const running: Promise<unknown>[] = []
  return {
    async add(count, value) {
      const producer = await kafka.producer()
      for (let sent = 0; sent < count; sent += UNCONFIRMED_MAX) {
        const some = Math.min(UNCONFIRMED_MAX, count - sent)
        await Promise.all(Array.from({ length: some }, () => producer.send(name, { value })))
      }
    },
    async work(workers, onJob) {
      for (let i = 0; i < workers; i++) {
        // Each worker has its own connections, as it would in a separate process.
        const own = new Kafka({ brokers: bootstrap })
        clients.push(own)
        const worker = await own.shareConsumer({ group: name, topics: [name], recordsMax: TAKEN_MAX })
        running.push(worker.forEach(onJob, { signal: ending.signal }).catch(() => {}))
      }
    },
    async [Symbol.asyncDispose]() {
      ending.abort()
      await Promise.all(running)
      await Promise.all(clients.map((client) => client.close()))
    },
  }
}
