/**
 * Runs PostgreSQL servers and PgBouncer on free ports of 127.0.0.1. Neither runs as root, so root starts them as
 * `nobody`. Each server begins as a copy of one data directory, so a process runs initdb only once.
 */
import { appendFileSync, chmodSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import pg from 'pg'
import type { CertifiedKey } from './certificates.ts'
import { Child } from './child.ts'
import { postgresProgram } from './debian.ts'
import { reservePort } from './ports.ts'
import { succeed } from './processes.ts'
import { TempDirectory } from './temp-directory.ts'
import { waitUntil } from './wait-until.ts'

/** An ordinary role, which owns only the schemas that `createSchema` gives it. */
export const ROLE = { user: 'ottla', password: 'pg-secret-0451' }
const NOBODY = 65_534
const IS_ROOT = process.getuid?.() === 0

const SETTINGS = [
  "listen_addresses = '127.0.0.1'",
  "unix_socket_directories = ''",
  'shared_buffers = 32MB',
  'dynamic_shared_memory_type = mmap',
  'wal_keep_size = 64MB',
]
const ACCESS = [
  'host all,replication postgres 127.0.0.1/32 trust',
  'hostssl all certified 127.0.0.1/32 cert',
  'hostssl all encrypted 127.0.0.1/32 scram-sha-256',
  'host all kerberized 127.0.0.1/32 gss',
  `host all ${ROLE.user} 127.0.0.1/32 scram-sha-256`,
]

/** A server process that runs without privileges, and ends with this process. */
class Daemon extends Child {
  constructor(command: string, args: readonly string[], env: Readonly<Record<string, string>> = {}) {
    super([command, ...args], { ...(IS_ROOT && { uid: NOBODY, gid: NOBODY }), env, cwd: '/', stdout: 'ignore' })
  }

  get children(): number[] {
    const { pid } = this
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
  }

  /** Each child of PostgreSQL has its own process group. The parent is stopped first, so that it starts no other. */
  signalAll(signal: NodeJS.Signals): void {
    if (!this.isRunning) return
    this.signal('SIGSTOP')
    for (const pid of this.children) {
      try {
        process.kill(pid, signal)
      } catch {
        // The child has exited meanwhile.
      }
    }
    this.signal(signal)
  }

  /** Unlike SIGKILL, this lets PostgreSQL remove its shared memory. */
  quit(): void {
    this.signalAll('SIGCONT')
    this.signal('SIGQUIT')
  }

  override endWithParent(): void {
    this.quit()
  }
}

async function handOver(directory: TempDirectory): Promise<void> {
  if (IS_ROOT) await succeed('chown', ['-R', `${NOBODY}:${NOBODY}`, directory.path])
}

let template: Promise<TempDirectory> | null = null

async function initdb(): Promise<TempDirectory> {
  const directory = new TempDirectory('postgres-template')
  await handOver(directory)
  const options = [
    '--username=postgres',
    '--auth=trust',
    '--encoding=UTF8',
    '--no-locale',
    '--no-sync',
    '--wal-segsize=1',
  ]
  const daemon = new Daemon(postgresProgram('initdb'), [...options, directory.path])
  if ((await daemon.exited).exitCode !== 0) throw new Error(`initdb has failed: ${daemon.errors}`)
  appendFileSync(directory.of('postgresql.conf'), `${SETTINGS.join('\n')}\n`)
  directory.write('pg_hba.conf', ACCESS)
  return directory
}

export interface PostgresOptions {
  /** The server's certificate, and the CA of client certificates. */
  readonly tls?: CertifiedKey & { readonly ca: string }
  /**
   * For measurements. Tests kill the server but not its machine, so fsyncs would only expose them to stalls of the
   * disk. Default: false.
   */
  readonly fsync?: boolean
  /** A further address to listen on, for brokers on emulated hosts. */
  readonly bridge?: string
}

export class PostgresServer implements AsyncDisposable {
  readonly port: number
  readonly #directory: TempDirectory
  #daemon: Daemon | null = null
  #schemas = 0

  private constructor(port: number, directory: TempDirectory) {
    this.port = port
    this.#directory = directory
  }

  static async start({ tls, fsync = false, bridge }: PostgresOptions = {}): Promise<PostgresServer> {
    template ??= initdb()
    const directory = new TempDirectory('postgres')
    // Copying or removing a thousand files in this process would stall the tests that run beside this one.
    await succeed('cp', ['-R', `${(await template).path}/.`, directory.path])
    appendFileSync(directory.of('postgresql.conf'), `fsync = ${fsync}\n`)
    if (bridge !== undefined) {
      appendFileSync(directory.of('postgresql.conf'), `listen_addresses = '127.0.0.1,${bridge}'\n`)
      appendFileSync(directory.of('pg_hba.conf'), `\nhost all ${ROLE.user} ${bridge}/24 scram-sha-256\n`)
    }
    if (tls !== undefined) {
      copyFileSync(tls.cert, directory.of('server.crt'))
      copyFileSync(tls.key, directory.of('server.key'))
      copyFileSync(tls.ca, directory.of('root.crt'))
      chmodSync(directory.of('server.key'), 0o600)
      appendFileSync(directory.of('postgresql.conf'), "ssl = on\nssl_ca_file = 'root.crt'\n")
    }
    const server = await PostgresServer.#startIn(directory)
    await server.sql(`CREATE ROLE ${ROLE.user} LOGIN PASSWORD '${ROLE.password}'`)
    return server
  }

  static async #startIn(directory: TempDirectory): Promise<PostgresServer> {
    await handOver(directory)
    const server = new PostgresServer(await reservePort(), directory)
    await server.launch()
    return server
  }

  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  get log(): string {
    return this.#daemon!.errors
  }

  /** The CPU time of all the server's processes, including those that have exited. */
  get cpuSeconds(): number {
    const ticksOf = (pid: number): number => {
      try {
        const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
        // These are utime, stime, cutime and cstime.
        return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0)
      } catch {
        // The process has just exited, and now counts for its parent.
        return 0
      }
    }
    return [...this.#daemon!.children, this.#daemon!.pid].reduce((sum, pid) => sum + ticksOf(pid), 0) / 100
  }

  /** Runs statements as the superuser. Returns the rows of the last one. */
  async sql(text: string, database = 'postgres'): Promise<Record<string, unknown>[]> {
    const client = new pg.Client({ host: '127.0.0.1', port: this.port, user: 'postgres', database, ssl: false })
    client.on('error', () => {})
    await client.connect()
    try {
      return [await client.query(text)].flat().at(-1)!.rows
    } finally {
      await client.end()
    }
  }

  /** Creates an empty schema for a cluster, and returns its name. */
  async createSchema({ database = 'postgres', owner = ROLE.user } = {}): Promise<string> {
    const schema = `cluster_${++this.#schemas}`
    await this.sql(`CREATE SCHEMA ${schema} AUTHORIZATION ${owner}`, database)
    return schema
  }

  /** Starts a streaming standby. A test makes it lag by passing the port of a proxy. */
  startStandby(primaryPort = this.port): Promise<PostgresServer> {
    return PostgresServer.#startBackup(primaryPort, ['--write-recovery-conf'])
  }

  /** Starts a copy that accepts writes on the same timeline, as one from a disk snapshot does. */
  startCopy(): Promise<PostgresServer> {
    return PostgresServer.#startBackup(this.port, [])
  }

  static async #startBackup(port: number, more: readonly string[]): Promise<PostgresServer> {
    const directory = new TempDirectory('postgres-standby')
    const source = ['--host=127.0.0.1', `--port=${port}`, '--username=postgres']
    const options = [...more, '--checkpoint=fast', '--no-sync', '--no-manifest']
    await succeed(postgresProgram('pg_basebackup'), [...source, ...options, `--pgdata=${directory.path}`])
    return await PostgresServer.#startIn(directory)
  }

  /** Resolves when this standby has applied everything that the primary has written so far. */
  async caughtUpWith(primary: PostgresServer): Promise<void> {
    const [row] = await primary.sql('SELECT pg_current_wal_flush_lsn() AS lsn')
    const check = `SELECT WHERE pg_last_wal_replay_lsn() >= '${row!['lsn']}'`
    await waitUntil('the standby to catch up', async () => (await this.sql(check)).length > 0)
  }

  async promote(): Promise<void> {
    await this.sql('SELECT pg_promote()')
  }

  /**
   * Starts the process with the existing data, and with additional environment variables. Resolves when it accepts
   * connections.
   */
  async launch(variables: Readonly<Record<string, string>> = {}): Promise<void> {
    const daemon = new Daemon(
      postgresProgram('postgres'),
      ['-D', this.#directory.path, '-p', `${this.port}`],
      variables,
    )
    this.#daemon = daemon
    await untilServing(daemon, () => this.sql('SELECT'))
  }

  pause(): void {
    this.#daemon!.signalAll('SIGSTOP')
  }

  resume(): void {
    this.#daemon!.signalAll('SIGCONT')
  }

  /** Shuts down cleanly. */
  async stop(): Promise<void> {
    await this.#daemon!.stop('SIGINT')
  }

  /** Ends all processes with SIGKILL. Only the next `launch` removes their shared memory. */
  async kill(): Promise<void> {
    this.#daemon!.signalAll('SIGKILL')
    await this.#daemon!.exited
  }

  /** Ends all processes without a checkpoint, as a crash does. */
  async crash(): Promise<void> {
    this.#daemon!.quit()
    await this.#daemon!.exited
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.crash()
    await succeed('rm', ['-rf', this.#directory.path])
    this.#directory[Symbol.dispose]()
  }
}

export interface PgBouncer extends AsyncDisposable {
  readonly port: number
}

/**
 * Starts PgBouncer in transaction mode. It alternates between few server connections, so that any session state would
 * be noticed.
 */
export async function startPgBouncer(server: PostgresServer): Promise<PgBouncer> {
  const directory = new TempDirectory('pgbouncer')
  const port = await reservePort()
  writeFileSync(directory.of('users'), `"${ROLE.user}" "${ROLE.password}"\n`)
  const settings = directory.write('pgbouncer.ini', [
    ...['[databases]', `* = host=127.0.0.1 port=${server.port}`, '[pgbouncer]'],
    ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir ='],
    ...['auth_type = scram-sha-256', `auth_file = ${directory.of('users')}`],
    ...['pool_mode = transaction', 'default_pool_size = 3', 'server_round_robin = 1'],
    ...['server_reset_query = DISCARD ALL', 'server_reset_query_always = 1'],
  ])
  await handOver(directory)
  const daemon = new Daemon('/usr/sbin/pgbouncer', [settings])
  await untilServing(daemon, async () => {
    const client = new pg.Client({ host: '127.0.0.1', port, ...ROLE, database: 'postgres', ssl: false })
    await client.connect()
    await client.end()
  })
  const dispose = async (): Promise<void> => {
    await daemon.kill()
    directory[Symbol.dispose]()
  }
  return { port, [Symbol.asyncDispose]: dispose }
}

async function untilServing(daemon: Daemon, connect: () => Promise<unknown>): Promise<void> {
  await waitUntil(`${daemon.command} to serve`, async () => {
    if (!daemon.isRunning) throw new Error(`${daemon.command} has exited: ${daemon.errors}`)
    return await connect().then(
      () => true,
      (error) => ({ missing: `${error}` }),
    )
  })
}
