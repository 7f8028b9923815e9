/** Starts PostgreSQL and Debezium with the settings of docs/develop/change-data.md. */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { Child } from '../../support/child.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import type { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { mavenProgram } from '../foreign/toolchains.ts'

export const WAIT = { timeoutMs: 180_000, intervalMs: 1_000 }
const JSON_CONVERTER = 'org.apache.kafka.connect.json.JsonConverter'

interface DatabaseOptions {
  readonly directory: TempDirectory
  /** Stops the servers. */
  readonly stack: AsyncDisposableStack
  readonly bootstrap: string
  /** Its class path adds the connector `shop` to the connector `json`. */
  readonly avroConverter?: string | undefined
}

/**
 * Starts PostgreSQL. `tableSql` creates the page's table, and `startConnect` resolves when Debezium streams its
 * changes.
 */
export async function startDatabase({ directory, stack, bootstrap, avroConverter }: DatabaseOptions) {
  const [postgresPort, connectPort] = await reservePorts(2)
  const [tableSql, workerSettings, connectorSettings] = manualBlocks()
    .filter(({ page }) => page === 'docs/develop/change-data.md')
    .map(({ code }) => code)

  async function startPostgres(): Promise<void> {
    const programs = (await succeed('pg_config', ['--bindir'])).output.toString().trim()
    const data = directory.of('postgres')
    mkdirSync(data)
    // PostgreSQL does not run as root.
    const isRoot = process.getuid!() === 0
    if (isRoot) {
      chmodSync(directory.path, 0o755)
      await succeed('chown', ['postgres', data])
    }
    const run = (program: string, ...args: string[]) =>
      succeed(
        'env',
        [...(isRoot ? ['runuser', '-u', 'postgres', '--'] : []), `${programs}/${program}`, '-D', data, ...args],
        { cwd: data },
      )
    await run('initdb', '-A', 'trust', '-U', 'postgres', '-E', 'UTF8', '--no-locale', '--no-sync')
    const settings = `-h 127.0.0.1 -p ${postgresPort} -k ${data} -c wal_level=logical -c timezone=UTC`
    await run('pg_ctl', '-l', `${data}/log`, '-o', settings, 'start')
    stack.defer(async () => void (await run('pg_ctl', '-m', 'immediate', 'stop')))
  }

  async function psql(sql: string): Promise<string> {
    const address = ['-h', '127.0.0.1', '-p', String(postgresPort), '-U', 'postgres']
    return (await succeed('psql', ['-qAt', '-v', 'ON_ERROR_STOP=1', ...address], { input: sql })).output
      .toString()
      .trim()
  }

  async function startConnect(): Promise<void> {
    const file = (name: string, text: string, ...overrides: string[]): string => {
      const local = text.replaceAll('localhost:9092', bootstrap).replace(':8083', `:${connectPort}`)
      const settings = local.replace('=5432', `=${postgresPort}`).replaceAll('localhost', '127.0.0.1')
      writeFileSync(directory.of(name), [settings, ...overrides].join('\n'))
      return name
    }
    const json = [`key.converter=${JSON_CONVERTER}`, `value.converter=${JSON_CONVERTER}`]
    const own = ['name', 'topic.prefix', 'slot.name', 'publication.name'].map((name) => `${name}=json`)
    const files = [
      file('worker.properties', workerSettings!, ...(avroConverter === undefined ? json : [])),
      file('json.properties', connectorSettings!, ...own, ...json),
      ...(avroConverter === undefined ? [] : [file('shop.properties', connectorSettings!)]),
    ]
    mkdirSync(directory.of('plugins'))
    const [java, ...options] = (await mavenProgram('debezium', '', [])).slice(0, -1)
    const classPath = [options.pop(), avroConverter ?? []].flat().join(':')
    const args = [...options, classPath, 'org.apache.kafka.connect.cli.ConnectStandalone', ...files]
    stack.use(new Child([java!, ...args], { cwd: directory.path, stdout: 'ignore', stderr: 'ignore' }))
    const streaming = 'select count(*) from pg_stat_replication'
    await waitUntil('the connectors to stream', async () => Number(await psql(streaming)) === files.length - 1, WAIT)
  }

  await startPostgres()
  return { tableSql: tableSql!, connectPort: connectPort!, psql, startConnect }
}
