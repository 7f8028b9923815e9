/**
 * Starts the programs around a table: an S3 server, two REST catalogs, and Spark. All of them listen on 127.0.0.1 only.
 */
import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { JAVAC_OPTIONS } from '../../support/java-compiler.ts'
import { reservePort } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { QUICK_JVM } from '../foreign/toolchains.ts'
import { installedJars } from './oracles.ts'

const WAIT = { timeoutMs: 300_000 }

type Server = Background & { readonly url: string }

/** A program that runs until it is disposed. */
export class Background implements AsyncDisposable {
  output = ''
  readonly child: ChildProcessWithoutNullStreams
  readonly ended: Promise<unknown>

  constructor([command, ...args]: readonly string[]) {
    this.child = spawn(command!, args)
    const kill = (): void => void this.child.kill('SIGKILL')
    process.once('exit', kill)
    this.ended = once(this.child, 'close').finally(() => process.off('exit', kill))
    for (const stream of [this.child.stdout, this.child.stderr]) stream.on('data', (chunk) => (this.output += chunk))
  }

  async ready(line = /^ready/m): Promise<this> {
    await waitUntil(this.child.spawnargs.join(' '), () => line.test(this.output) || this.child.exitCode !== null, WAIT)
    assert.equal(this.child.exitCode, null, this.output)
    return this
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill('SIGKILL')
    await this.ended
  }
}

/** Compiles a class of this folder into `folder`, and returns the arguments of `java` that run it. */
export async function compiled(
  name: string,
  { classPath, folder }: { classPath: string; folder: string },
): Promise<string[]> {
  const source = join(import.meta.dirname, `${name}.java`)
  await succeed('javac', [...JAVAC_OPTIONS, '-cp', classPath, '-d', folder, source], WAIT)
  return [...QUICK_JVM, '-cp', `${folder}:${classPath}`, name]
}

async function started(command: (port: number) => string[], ready?: RegExp): Promise<Server> {
  const port = await reservePort()
  return Object.assign(await new Background(command(port)).ready(ready), { url: `http://127.0.0.1:${port}` })
}

/** Starts moto with the bucket `lake`, and sets S3_ENDPOINT for the programs that start later. */
export async function startS3(python: string): Promise<Server> {
  const server = await started(
    (port) => [python, '-m', 'moto.server', '-H', '127.0.0.1', '-p', String(port)],
    /Running on/,
  )
  process.env['S3_ENDPOINT'] = server.url
  assert.equal((await fetch(`${server.url}/lake`, { method: 'PUT' })).status, 200)
  return server
}

/** Iceberg's own server. `engine` runs Engine.java. */
export function startRestCatalog(engine: readonly string[], folder: string): Promise<Server> {
  return started((port) => ['java', ...engine, 'catalog', String(port), folder])
}

export async function startNessie(): Promise<Server> {
  const [jar] = globSync(`${await installedJars('nessie-pom.xml')}.jar`)
  const s3 = 'nessie.catalog.service.s3.default-options'
  const settings = {
    'quarkus.http.host': '127.0.0.1',
    'quarkus.management.host': '127.0.0.1',
    'quarkus.management.port': await reservePort(),
    'quarkus.otel.sdk.disabled': true,
    'nessie.catalog.default-warehouse': 'lake',
    'nessie.catalog.warehouses.lake.location': 's3://lake/nessie',
    [`${s3}.endpoint`]: process.env['S3_ENDPOINT'],
    [`${s3}.region`]: 'us-east-1',
    [`${s3}.path-style-access`]: true,
    [`${s3}.request-signing-enabled`]: false,
    [`${s3}.access-key`]: 'urn:nessie-secret:quarkus:moto',
    'moto.name': 'key',
    'moto.secret': 'secret',
  }
  const flags = Object.entries(settings).map(([name, value]) => `-D${name}=${value}`)
  return await started(
    (port) => ['java', ...QUICK_JVM, '-Xmx1G', ...flags, `-Dquarkus.http.port=${port}`, '-jar', jar!],
    /Listening on/,
  )
}

export class Spark implements AsyncDisposable {
  readonly #process: Background

  static async start(folder: string): Promise<Spark> {
    const program = await compiled('SparkShell', { classPath: await installedJars('spark-pom.xml'), folder })
    const opens = [
      'java.lang',
      'java.lang.invoke',
      'java.net',
      'java.nio',
      'java.util',
      'java.util.concurrent',
      'sun.security.action',
      'sun.nio.ch',
      'sun.util.calendar',
    ]
    // Arrow needs Netty's unsafe buffers, which Netty uses on Java 25 only if they are allowed explicitly.
    const memory = ['--sun-misc-unsafe-memory-access=allow', '-Xmx2G']
    const flags = [...opens.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`), ...memory]
    const java = ['env', 'SPARK_LOCAL_IP=127.0.0.1', 'java', ...program.toSpliced(-1, 0, ...flags), folder]
    return new Spark(await new Background(java).ready())
  }

  private constructor(process: Background) {
    this.#process = process
  }

  async addCatalog(name: string, options: Readonly<Record<string, string>>): Promise<void> {
    await this.sql(`SET spark.sql.catalog.${name}=org.apache.iceberg.spark.SparkCatalog`)
    for (const [key, value] of Object.entries({ 'cache-enabled': 'false', ...options }))
      await this.sql(`SET \`spark.sql.catalog.${name}.${key}\`=${value}`)
  }

  /** Returns the cells of each row as text. */
  async sql(statement: string): Promise<(string | null)[][]> {
    const shell = this.#process
    shell.output = ''
    shell.child.stdin.write(`${JSON.stringify(statement)}\n`)
    await shell.ready(/^result .*\n/m)
    const result = JSON.parse(/^result (.*)/m.exec(shell.output)![1]!)
    return typeof result === 'string' ? assert.fail(`${statement}: ${result}`) : result
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#process[Symbol.asyncDispose]()
  }
}
