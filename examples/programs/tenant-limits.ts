/**
 * Starts at most five jobs a second for each tenant, in all workers together. A job beyond the limit books its tenant's
 * next free time, and is postponed until then. `node tenant-limits.ts` runs a worker, and `node tenant-limits.ts TENANT COUNT` adds
 * jobs. Needs the package `pg`, and `DATABASE_URL`.
 */
import { formats, Kafka } from 'ottla'
import { database, migrate } from './database.ts'

const JOBS_PER_SECOND = 5

// A statement that has waited for the row's lock may be from the previous second, which must not reset the count.
const TAKE_TURN = `
  INSERT INTO tenant_limits AS old VALUES ($1, date_trunc('second', now()), 1, now())
  ON CONFLICT (tenant) DO UPDATE SET
    second = greatest(old.second, excluded.second),
    tries = CASE WHEN excluded.second > old.second THEN 1 ELSE old.tries + 1 END,
    booked = CASE WHEN excluded.second > old.second OR old.tries < $2 THEN old.booked
      ELSE greatest(old.booked, old.second + interval '1 second') + interval '1 second' / $2 END
  RETURNING tries <= $2 AS "mayStart", (1000 * extract(epoch FROM booked - now()))::float8 AS "waitMs", second`

async function takeTurn(tenant: string): Promise<{ mayStart: boolean; waitMs: number; second: Date }> {
  try {
    return (await database.query(TAKE_TURN, [tenant, JOBS_PER_SECOND])).rows[0]
  } catch (error) {
    // Only a data exception is caused by the job, for example by a tenant with a NUL character.
    if (`${(error as { code?: string }).code}`.startsWith('22')) throw error
    throw Object.assign(error as Error, { blame: 'transient' })
  }
}

await using kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const calls = kafka.queue('partner-calls', { value: formats.json<{ tenant: string; call: number }>() })

async function work(): Promise<void> {
  await migrate(`
    CREATE TABLE IF NOT EXISTS tenant_limits (
      tenant text PRIMARY KEY, second timestamptz NOT NULL, tries int NOT NULL, booked timestamptz NOT NULL
    )`)
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void kafka.close())
  console.log('consuming')
  await calls.work(
    async ({ value, postpone }) => {
      const { mayStart, waitMs, second } = await takeTurn(value.tenant)
      if (!mayStart) return postpone(waitMs)
      return console.log(`call ${value.call} of ${value.tenant} at ${second.toISOString()}`)
    },
    { concurrency: 10 },
  )
}

const [tenant, count = '1'] = process.argv.slice(2)
if (tenant === undefined) await work()
else await Promise.all(Array.from({ length: Number(count) }, (_, call) => calls.add({ tenant, call })))
await database.end()
