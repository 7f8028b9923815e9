/** What must exist once in the process. Next.js evaluates a module again for each bundle, and after each hot reload. */
import { type ConsumerRecord, Kafka } from 'ottla'
import pg from 'pg'

/** Connects to nothing yet, so `next build` needs neither brokers nor a database. */
function create() {
  return {
    kafka: new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' }),
    database: new pg.Pool({ connectionString: process.env['DATABASE_URL'] }).on('error', console.error),
    /** The latest version of the consumer's handler. */
    handle: null as ((record: ConsumerRecord) => Promise<void>) | null,
    /** The responses that a shutdown waits for. */
    responses: new Set<Promise<void>>(),
    isStarted: false,
  }
}

const shared = globalThis as { shop?: ReturnType<typeof create> }
shared.shop ??= create()
export const services = shared.shop
