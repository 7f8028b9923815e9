/**
 * Applies each payment exactly once, by storing its offset in the same PostgreSQL transaction as the balance. A record's key is the
 * account, and its value the amount in cents. Needs the package `pg`, and `DATABASE_URL`.
 */
import { type FetchedBatch, type GroupConsumer, type HandlerContext, Kafka, UnrecoverableError } from 'ottla'
import { database, inTransaction, migrate } from './database.ts'

// A recreated topic starts at offset 0 again, but has a new id.
await migrate(`
  CREATE TABLE IF NOT EXISTS balances (account text PRIMARY KEY, cents bigint NOT NULL);
  CREATE TABLE IF NOT EXISTS offsets (
    topic text, topic_id text, partition int, next bigint NOT NULL, PRIMARY KEY (topic, topic_id, partition)
  )`)

const OF_PARTITION = 'topic = $1 AND topic_id = $2 AND partition = $3'
const NEXT_OFFSET = `SELECT next FROM offsets WHERE ${OF_PARTITION}`
const STORE_OFFSET = `UPDATE offsets SET next = greatest(next, $4) WHERE ${OF_PARTITION}`
const ADD = 'INSERT INTO balances VALUES ($1, $2) ON CONFLICT (account) DO UPDATE SET cents = balances.cents + $2'

/** The offset that this process has last stored or sought, by topic, topic id and partition. */
const positions = new Map<string, number>()

async function seekToStored(topic: string, topicId: string, partition: number): Promise<void> {
  const place = [topic, topicId, partition]
  const { rows } = await database.query(NEXT_OFFSET, place)
  const next = Number(rows[0]?.next ?? 0)
  await consumer.seek(next, [{ topic, partition }])
  positions.set(`${place}`, next)
}

async function apply(batch: FetchedBatch, { signal }: HandlerContext): Promise<void> {
  const { topic, topicId, partition, nextOffset } = batch
  const place = [topic, topicId, partition]
  const position = positions.get(`${place}`)
  if (position === undefined) return await seekToStored(topic, topicId, partition)
  const isApplied = await inTransaction(async (sql) => {
    await sql.query('INSERT INTO offsets VALUES ($1, $2, $3, 0) ON CONFLICT DO NOTHING', place)
    const { rows } = await sql.query(`${NEXT_OFFSET} FOR UPDATE`, place)
    const next = Number(rows[0].next)
    // The database has lost payments in a restore or a failover. The batch's first offset cannot show that, because offsets have gaps.
    if (next < position) return false
    // The stored offset may be ahead: the previous owner may have finished late, or a COMMIT that seemed to fail has succeeded.
    for (const { offset, key, value } of batch.records())
      if (offset >= next) await sql.query(ADD, [String(key), String(value)]).catch(blameInvalidData)
    await sql.query(STORE_OFFSET, [...place, nextOffset])
    return true
  })
  signal.throwIfAborted()
  if (isApplied) positions.set(`${place}`, nextOffset)
  else await seekToStored(topic, topicId, partition)
}

/** PostgreSQL's error classes 22 and 54 mean that no retry can store the payment, so it becomes a dead letter. */
function blameInvalidData(error: Error & { code?: string }): never {
  throw /^(22|54)/.test(`${error.code}`) ? new UnrecoverableError(error.message, { cause: error }) : error
}

await using kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const admin = await kafka.admin()
const deadLetters = { producer: await kafka.producer(), topic: 'payments-dlt' }
const consumer: GroupConsumer = await kafka.consumer({
  group: 'balances',
  topics: ['payments'],
  from: 'beginning',
  batchRecordsMax: 100,
  async onAssigned(partitions) {
    const [payments] = await admin.describeTopics(['payments'])
    for (const { topic, partition } of partitions) await seekToStored(topic, payments!.topicId, partition)
  },
})
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void kafka.close())
console.log('consuming')
await consumer.forEachBatch(apply, { attempts: Number.POSITIVE_INFINITY, deadLetters })
await database.end()
