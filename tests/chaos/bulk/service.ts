/**
 * A service that writes a topic to PostgreSQL with a bulk consumer, as the guide does. It inserts every record, so that
 * repeats show. Arguments: the brokers, the protocol, which also names the group and the table, and PostgreSQL's port.
 * SIGTERM closes the client and then the pool, and SIGINT closes both at once.
 */
import { Kafka } from '@ottla/client/kafka'
import pg from 'pg'

const [brokers, protocol, port] = process.argv.slice(2) as [string, 'consumer' | 'classic', string]
const pool = new pg.Pool({ host: '127.0.0.1', port: Number(port), user: 'postgres', ssl: false })
pool.on('error', () => {})
const kafka = new Kafka({ brokers, waitForBrokersMs: 60_000, onEvent: ({ type }) => console.log(`event ${type}`) })
const timeouts = protocol === 'classic' ? { sessionTimeoutMs: 10_000, heartbeatIntervalMs: 1000 } : {}
const consumer = await kafka.bulkConsumer({
  group: protocol,
  topics: ['orders'],
  from: 'beginning',
  protocol,
  waitMs: 200,
  ...timeouts,
})

process.once('SIGTERM', () => {
  void kafka.close().then(() => pool.end())
  console.log('stopping')
})
process.once('SIGINT', () => {
  void Promise.all([kafka.close(), pool.end()])
  console.log('stopping')
})
let shown = ''
const probes = setInterval(() => {
  const { isLive, isReady } = consumer.health()
  const state = `live ${isLive} ready ${isReady} partitions ${consumer.lag().length}`
  if (state !== shown) console.log(state)
  shown = state
}, 50)

await consumer.forEach(
  async (records) => {
    const ids = records.map(({ value }) => Number(`${value}`))
    await pool.query(`INSERT INTO ${protocol} SELECT unnest($1::int[])`, [ids]).catch((error: Error) => {
      console.log(`insert failed: ${error.message}`)
      throw error
    })
  },
  { attempts: Number.POSITIVE_INFINITY, backoff: { firstMs: 100, maxMs: 1000 } },
)
clearInterval(probes)
