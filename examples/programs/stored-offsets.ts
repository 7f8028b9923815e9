/**
 * Applies each payment exactly once, by storing its offset in the same PostgreSQL transaction as the balance. A record's key is the
 * account, and its value the amount in cents. Needs the package `pg`, and `DATABASE_URL`.
 */
import { type FetchedBatch, type GroupConsumer, Kafka } from 'ottla'
import { database, inTransaction, migrate } from './database.ts'

await migrate(`
  CREATE TABLE IF NOT EXISTS balances (account text PRIMARY KEY, cents bigint NOT NULL);
  CREATE TABLE IF NOT EXISTS offsets (topic text, partition int, next bigint NOT NULL, PRIMARY KEY (topic, partition))`)

const NEXT_OFFSET = 'SELECT next FROM offsets WHERE topic = $1 AND partition = $2'
const ADD = 'INSERT INTO balances VALUES ($1, $2) ON CONFLICT (account) DO UPDATE SET cents = balances.cents + $2'

async function apply(batch: FetchedBatch): Promise<void> {
  const where = [batch.topic, batch.partition]
  await inTransaction(async (sql) => {
    // The stored offset may be ahead: the previous owner may have finished late, or a COMMIT that seemed to fail has succeeded.
    const { rows } = await sql.query(`${NEXT_OFFSET} FOR UPDATE`, where)
    for (const { offset, key, value } of batch.records())
      if (offset >= Number(rows[0].next)) await sql.query(ADD, [String(key), String(value)])
    await sql.query('UPDATE offsets SET next = greatest(next, $3) WHERE topic = $1 AND partition = $2', [
      ...where,
      batch.nextOffset,
    ])
  })
}

await using kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const consumer: GroupConsumer = await kafka.consumer({
  group: 'balances',
  topics: ['payments'],
  from: 'beginning',
  batchRecordsMax: 100,
  drainTimeoutMs: 20_000,
  async onAssigned(partitions) {
    for (const { topic, partition } of partitions) {
      await database.query('INSERT INTO offsets VALUES ($1, $2, 0) ON CONFLICT DO NOTHING', [topic, partition])
      const { rows } = await database.query(NEXT_OFFSET, [topic, partition])
      await consumer.seek(Number(rows[0].next), [{ topic, partition }])
    }
  },
})
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void kafka.close())
console.log('consuming')
await consumer.forEachBatch(apply, { attempts: Number.POSITIVE_INFINITY })
await database.end()
