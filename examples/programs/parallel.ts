/** Handles the records of four partitions concurrently. Records that fail three times go to a dead-letter topic. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConsumerRecord, Kafka } from 'ottla'

const kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const producer = await kafka.producer()
const consumer = await kafka.consumer({ group: 'workers', topics: ['work'], from: 'beginning' })

async function handle({ value }: ConsumerRecord): Promise<void> {
  await sleep(10)
  if (String(value).includes('poison')) throw new Error('Cannot handle it')
}

const stop = new AbortController()
process.once('SIGTERM', () => stop.abort())
try {
  await consumer.forEach(handle, {
    concurrency: 4,
    attempts: 3,
    backoff: { firstMs: 50, maxMs: 1000 },
    deadLetters: { producer, topic: ({ topic }) => `${topic}-dlt` },
    signal: stop.signal,
  })
} catch (error) {
  if (!stop.signal.aborted) throw error
} finally {
  await kafka.close()
}
