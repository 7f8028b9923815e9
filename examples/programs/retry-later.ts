/**
 * Retries a failed record without blocking its partition: the record becomes a job, and a worker passes it to the same handler later. The
 * records of a key lose their order.
 */
import { type ConsumerRecord, formats, type Job, Kafka, type ProducerRecord } from 'ottla'

/** Simulates a service that accepts a late invoice in the third attempt, and never a wrong one. */
async function bill({ topic, partition, offset, key, value }: ConsumerRecord, attempt: number): Promise<void> {
  if (`${value}` === 'wrong' || (`${value}` !== 'good' && attempt < 3)) throw new Error(`Cannot bill ${key}`)
  console.log(`billed ${key}=${value} from ${topic}-${partition}@${offset} in attempt ${attempt}`)
}

await using kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void kafka.close())
const retries = kafka.queue('billing-retries', { value: formats.bytes })

/** A dead letter has its position in headers. A job has no key, and cannot be null, so two more headers carry that. */
async function retryLater(_topic: string, { key = null, value, headers = [] }: ProducerRecord): Promise<void> {
  const own = [
    { key: 'original-key', value: key },
    { key: 'original-is-tombstone', value: `${value === null}` },
  ]
  await retries.add(Buffer.from(value ?? ''), { headers: [...headers, ...own], delayMs: 1000 })
}

/** The record's own headers precede those that the dead letter and the job have added. */
function originalOf({ value, headers }: Job<Buffer>): ConsumerRecord {
  const header = (name: string) => headers.findLast(({ key }) => key === name)?.value ?? null
  return {
    topic: `${header('kafka_dlt-original-topic')}`,
    partition: header('kafka_dlt-original-partition')!.readInt32BE(),
    offset: Number(header('kafka_dlt-original-offset')!.readBigInt64BE()),
    timestampMs: Number(header('kafka_dlt-original-timestamp')!.readBigInt64BE()),
    key: header('original-key'),
    value: `${header('original-is-tombstone')}` === 'true' ? null : value,
    headers: headers.slice(
      0,
      headers.findLastIndex(({ key }) => key === 'kafka_dlt-original-topic'),
    ),
  }
}

const consumer = await kafka.consumer({
  group: 'billing',
  topics: ['invoices'],
  from: 'beginning',
})
await Promise.all([
  consumer.forEach(async (record) => await bill(record, 1), {
    deadLetters: { producer: { send: retryLater }, topic: retries.name },
  }),
  retries.work((job) => bill(originalOf(job), 1 + job.attempt), {
    concurrency: 10,
    attempts: 3,
    // Raise the attempts and the backoff to outlast your failures. A backoff can be hours long.
    backoff: { firstMs: 500, maxMs: 60_000 },
  }),
])
