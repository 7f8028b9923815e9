/**
 * The service that a newcomer writes: a group consumer with default options, which inserts each record into PostgreSQL.
 * The table has no key, so that repeats show. Arguments: the brokers, and PostgreSQL's port.
 */
import { Kafka } from '@ottla/client/kafka'
import pg from 'pg'

const [brokers, port] = process.argv.slice(2) as [string, string]
const pool = new pg.Pool({ host: '127.0.0.1', port: Number(port), user: 'postgres', ssl: false })
const kafka = new Kafka({ brokers, onEvent: ({ type }) => console.log(`event ${type}`) })
const consumer = await kafka.consumer({ group: 'ledger', topics: ['orders'] })
process.once('SIGTERM', () => {
  void kafka.close()
  console.log('stopping')
})
console.log('started')
await consumer.forEach(async ({ value }, { signal }) => {
  signal.throwIfAborted()
  await pool.query('INSERT INTO ledger VALUES ($1)', [Number(`${value}`)])
})
await pool.end()
