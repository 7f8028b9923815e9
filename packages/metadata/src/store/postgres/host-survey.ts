/** Asks each host of the URL, over a new connection, whether it is a primary that Ottla can use. Fences the former primaries among them. */
import { type ConnectOptions, PostgresConnection, PostgresError } from './postgres-connection.ts'
import { statementsOf } from './postgres-requests.ts'
import { isInstalledSql, LINEAGE_SQL } from './postgres-schema.ts'
import { addressOf, type PostgresHost, type PostgresTarget } from './postgres-target.ts'
import { choosePrimary } from './primary-choice.ts'

const VERSION_MIN = 14
const VERSION_FACTOR = 10_000
/** Matches the SQLSTATEs with which a managed service withholds a function: unsupported, missing, forbidden, or not applicable. */
const WITHHELD = /^(0A000|42883|42501|55000|XX000)$/

export interface Facts {
  readonly started: string
  readonly versionNumber: number
  readonly isStandby: boolean
  readonly isReadOnly: boolean
  /** Null if the schema does not exist. */
  readonly mayCreate: boolean | null
  readonly isInstalled: boolean
}

export interface Primary {
  readonly host: PostgresHost
  readonly lineage: string | null
  readonly isInstalled: boolean
}

/** Resolves with the primary. Of equal hosts, the first wins. Rejects with a PostgresError that gives the reason for each host. */
export async function surveyHosts(hosts: readonly PostgresHost[], options: ConnectOptions): Promise<Primary> {
  const { target, signal } = options
  const bounds = { timeoutMs: target.connectTimeoutMs, signal }
  const connections: PostgresConnection[] = []
  const ask = async (host: PostgresHost) => {
    const connection = await PostgresConnection.open(host, options)
    connections.push(connection)
    const [facts] = (await connection.query([factsSql(target.schema)], bounds)) as [Facts]
    const problem = problemOf(facts, target)
    if (problem !== null) throw new PostgresError(`PostgreSQL at ${addressOf(host)} ${problem.reason}`, problem)
    const [lineage] = await connection.query([`SELECT ${LINEAGE_SQL}`], bounds).catch((error: PostgresError) => {
      if (WITHHELD.test(error.sqlState ?? '')) return [null]
      throw error
    })
    return { host, connection, lineage: lineage as string | null, ...facts }
  }
  try {
    const answers = await Promise.allSettled(hosts.map(ask))
    const writable = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
    const choice = choosePrimary(writable)
    if (choice.type === 'several') throw several(writable)
    if (choice.type === 'none')
      throw combined(answers.flatMap((one) => (one.status === 'rejected' ? [one.reason] : [])))
    const { host, lineage, isInstalled } = choice.primary
    const fence = statementsOf(target.schema, { op: 'status', lineage })
    // A former primary that cannot be fenced now is tried again by the next survey.
    await Promise.allSettled(choice.former.map(({ connection }) => connection.query(fence, bounds)))
    return { host, lineage, isInstalled }
  } finally {
    for (const connection of connections) connection[Symbol.dispose]()
  }
}

/** Returns why a server cannot be used, or null. */
export function problemOf(
  { versionNumber, isStandby, isReadOnly, mayCreate, isInstalled }: Omit<Facts, 'started'>,
  { schema, user, database }: Pick<PostgresTarget, 'schema' | 'user' | 'database'>,
): { readonly reason: string; readonly isMisconfigured: boolean } | null {
  const wrong = (reason: string) => ({ reason, isMisconfigured: true })
  const version = Math.floor(versionNumber / VERSION_FACTOR)
  if (version < VERSION_MIN) return wrong(`has version ${version}, but Ottla needs ${VERSION_MIN} or later`)
  if (isStandby) return { reason: 'is a standby', isMisconfigured: false }
  if (isReadOnly) return { reason: 'is read-only (default_transaction_read_only)', isMisconfigured: false }
  if (mayCreate === null)
    return wrong(
      `has no schema "${schema}" in the database "${database}". Check metadata.store for a typo, or run: CREATE SCHEMA "${schema}" AUTHORIZATION "${user}"`,
    )
  if (!isInstalled && !mayCreate)
    return wrong(
      `does not let the role "${user}" create tables in the schema "${schema}". Run: ALTER SCHEMA "${schema}" OWNER TO "${user}"`,
    )
  return null
}

function factsSql(schema: string): string {
  return `SELECT pg_catalog.json_build_object(
    'versionNumber', pg_catalog.current_setting('server_version_num')::integer,
    'started', extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text,
    'isStandby', pg_catalog.pg_is_in_recovery(),
    'isReadOnly', pg_catalog.current_setting('transaction_read_only')::boolean,
    'mayCreate', (SELECT pg_catalog.has_schema_privilege(oid, 'CREATE') AND pg_catalog.has_schema_privilege(oid, 'USAGE')
      FROM pg_catalog.pg_namespace WHERE nspname = '${schema}'),
    'isInstalled', ${isInstalledSql(schema)})`
}

function several(writable: readonly Primary[]): PostgresError {
  const addresses = writable.map(({ host }) => addressOf(host)).join(', ')
  return new PostgresError(
    `${addresses} are separate PostgreSQL servers that all accept writes. List only one primary and its standbys in metadata.store`,
    { isMisconfigured: true },
  )
}

function combined(errors: readonly PostgresError[]): PostgresError {
  const isMisconfigured = errors.some((error) => error.isMisconfigured)
  return new PostgresError(errors.map(({ message }) => message).join('; '), { isMisconfigured })
}
