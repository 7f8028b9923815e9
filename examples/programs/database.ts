/** The PostgreSQL connections of outbox.ts, stored-offsets.ts and tenant-limits.ts. */
import pg from 'pg'

// The timeout releases the locks of a frozen process.
export const database = new pg.Pool({
  connectionString: process.env['DATABASE_URL'],
  idle_in_transaction_session_timeout: 150_000,
})
// Without these listeners, a lost connection would end the process. The next query reports it.
database.on('error', () => {}).on('connect', (connection) => connection.on('error', () => {}))

export async function inTransaction<Result>(act: (sql: pg.PoolClient) => Promise<Result>): Promise<Result> {
  const sql = await database.connect()
  try {
    await sql.query('BEGIN')
    const result = await act(sql)
    await sql.query('COMMIT')
    sql.release()
    return result
  } catch (error) {
    // Closing the connection rolls the transaction back.
    sql.release(true)
    throw error
  }
}

/** The lock lets several processes start together. */
export async function migrate(statements: string): Promise<void> {
  await inTransaction((sql) => sql.query(`SELECT pg_advisory_xact_lock(hashtext('migrate')); ${statements}`))
}
