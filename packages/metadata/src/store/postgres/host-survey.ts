/** Asks each host of the URL, over a new connection, whether it is a primary that Ottla can use. */
import { type ConnectOptions, PostgresConnection, PostgresError } from './postgres-connection.ts'
import { isInstalledSql, LINEAGE_SQL } from './postgres-schema.ts'
import { addressOf, type PostgresHost, type PostgresTarget } from './postgres-target.ts'
import { type Candidate, choosePrimary } from './primary-choice.ts'

const VERSION_MIN = 14
const VERSION_FACTOR = 10_000
/**
 * Matches the SQLSTATEs with which a managed service withholds a function: unsupported, missing, forbidden, or not
 * applicable.
 */
const WITHHELD = /^(0A000|42883|42501|55000|XX000)$/

export interface Facts {
  readonly started: string
  readonly versionNumber: number
  readonly isStandby: boolean
  readonly isReadOnly: boolean
  /** Null if the schema does not exist. */
  readonly mayCreate: boolean | null
  /** Whether the schema has Ottla's tables or functions. A restore creates the functions first. */
  readonly isInstalled: boolean
  /** The schema in which the functions look for the tables, or null if there are no functions. */
  readonly installedAs?: string | null
}

export interface Primary extends Candidate, Pick<Facts, 'isInstalled'> {
  readonly host: PostgresHost
}

export interface SurveyOptions extends ConnectOptions {
  /** Receives a connection to each former primary, and must close it. */
  readonly onFormer: (connection: PostgresConnection) => void
}

/**
 * Resolves with the primary. Of equal hosts, the first wins. Writes nothing. Rejects with a PostgresError that names
 * each host's reason.
 */
export async function surveyHosts(hosts: readonly PostgresHost[], options: SurveyOptions): Promise<Primary> {
  const { target, signal, onFormer } = options
  const bounds = { timeoutMs: target.connectTimeoutMs, signal }
  const connections = new Set<PostgresConnection>()
  const ask = async (host: PostgresHost) => {
    const connection = await PostgresConnection.open(host, options)
    connections.add(connection)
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
    for (const { connection } of choice.former) if (connections.delete(connection)) onFormer(connection)
    return choice.primary
  } finally {
    for (const connection of connections) connection[Symbol.dispose]()
  }
}

/** Returns why a server cannot be used, or null. */
export function problemOf(
  { versionNumber, isStandby, isReadOnly, mayCreate, isInstalled, installedAs }: Omit<Facts, 'started'>,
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
  if ((installedAs ?? schema) !== schema)
    return wrong(
      `has a schema "${schema}" whose functions use its earlier name. Run: ALTER SCHEMA "${schema}" RENAME TO "${installedAs}". To change the name, move the cluster to an empty schema: see docs/operate/postgresql.md`,
    )
  return null
}

function factsSql(schema: string): string {
  const functions = `FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
    WHERE n.nspname = '${schema}' AND p.proname IN ('ottla_refusal', 'ottla_request')`
  return `SELECT pg_catalog.json_build_object(
    'versionNumber', pg_catalog.current_setting('server_version_num')::integer,
    'started', extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text,
    'isStandby', pg_catalog.pg_is_in_recovery(),
    'isReadOnly', pg_catalog.current_setting('transaction_read_only')::boolean,
    'mayCreate', (SELECT pg_catalog.has_schema_privilege(oid, 'CREATE') AND pg_catalog.has_schema_privilege(oid, 'USAGE')
      FROM pg_catalog.pg_namespace WHERE nspname = '${schema}'),
    'isInstalled', ${isInstalledSql(schema)} OR EXISTS (SELECT ${functions}),
    'installedAs', (SELECT min(substring(pg_catalog.array_to_string(proconfig, ';') FROM 'pg_catalog, "?([a-z0-9_]+)')) ${functions}))`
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
