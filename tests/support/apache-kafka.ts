/**
 * Runs Apache Kafka locally: its jars, which Maven fetches into a cache outside the repository; a combined broker and
 * controller process on free ports; and its command-line tools. Needs `java` (17 or later) and, the first time, `mvn`.
 * OTTLA_KAFKA_JARS names a directory of jars to use instead. Callers choose the broker's settings.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { deferred } from '@ottla/base'
import { decodeResponse, encodeRequest } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { Child } from './child.ts'
import { installOnce } from './install-once.ts'
import { maySkip } from './least-work.ts'
import { reservePort } from './ports.ts'
import { type RunOptions, run, succeed } from './processes.ts'
import { RawConnection } from './raw-connection.ts'
import type { BrokerAddress } from './requests.ts'

export const KAFKA_VERSION = '4.4.0'

/** The JVM options of Kafka's own kafka-server-start. */
export const SERVER_JVM: readonly string[] = [
  ...['-Xmx1G', '-Xms1G', '-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  ...['-XX:InitiatingHeapOccupancyPercent=35', '-XX:+ExplicitGCInvokesConcurrent', '-Djava.awt.headless=true'],
]

export interface ApacheKafkaOptions {
  /** An existing directory in which the broker stores its settings and data. The caller removes it. */
  readonly directory: string
  /** Overrides for the default single-node settings. Default of `node.id`: 1. */
  readonly settings?: Readonly<Record<string, string>>
  /** The controller that this broker joins. Default: the broker is its own controller. */
  readonly controller?: { readonly id: number; readonly port: number } | undefined
  /** The ports of an earlier process of this broker. Default: free ports. */
  readonly ports?: Ports | undefined
  /** The port that the broker advertises, for example of a relay in front of it. Default: its own port. */
  readonly advertisedPort?: number
  /** The name of an additional listener. Its protocol is in the settings, and `morePort` is its port. */
  readonly moreListener?: string
  /** Additional arguments for formatting a new data directory, such as `--add-scram`. */
  readonly formatArgs?: readonly string[]
  /** A directory with additional classes, such as plug-ins. */
  readonly classes?: string
  /** The jars of another version of Kafka, which must have KRaft: see `mavenJars`. */
  readonly jars?: string
  /** JVM options. Default: SERVER_JVM. */
  readonly jvm?: readonly string[]
  /** Environment variables for the broker, in addition to those of this process. */
  readonly environment?: Readonly<Record<string, string>>
}

export interface ToolOptions extends Pick<RunOptions, 'input' | 'signal' | 'stopAt'> {
  /** After this time the tool is killed. Its exit code is then null. */
  readonly timeoutMs: number
  /** A directory with additional classes, such as plug-ins. */
  readonly classes?: string | undefined
}

export interface ToolResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** These options halve the CPU time of a short run. */
export const TOOL_JVM = ['-Xmx256M', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']

const CLUSTER_ID = 'b3R0bGEtb3JhY2xlLW9uZQ'
const METADATA_VERSION = 12
/** The startup timeout. It only guards against hangs. */
const READY_MS_MAX = 180_000
const READY_RETRY_MS = 10
/** The request is retried if a broker accepts a connection but does not respond within this time. */
const RESPONSE_MS_MAX = 2_000
const STOP_MS_MAX = 60_000
const FETCH_MS_MAX = 600_000
/** The number of trailing characters of the broker's output that are kept for error messages. */
const OUTPUT_CHARS_MAX = 20_000

/** The directory of Kafka's jars. Fetches them if they are missing. */
export async function kafkaJars(): Promise<string> {
  const given = process.env['OTTLA_KAFKA_JARS']
  const jars = given ?? (await mavenJars(KAFKA_VERSION, ['kafka_2.13', 'kafka-tools']))
  const isThisKafka = readdirSync(jars).includes(`kafka_2.13-${KAFKA_VERSION}.jar`)
  if (!isThisKafka) throw new Error(`"${jars}" does not contain the jars of Apache Kafka ${KAFKA_VERSION}`)
  return jars
}

/**
 * Returns the reason to skip Kafka's clients and tools on this machine, or null. Downloads nothing. If nothing may be
 * skipped, the test itself fetches the jars, or fails.
 */
export function kafkaObstacle(): string | null {
  if (!maySkip()) return null
  const jars = process.env['OTTLA_KAFKA_JARS'] ?? join(cacheDirectory(), 'lib')
  if (!existsSync(jars)) return `there are no jars of Apache Kafka in "${jars}"`
  const { error } = spawnSync('java', ['--version'], { timeout: RESPONSE_MS_MAX })
  return error === undefined ? null : `java cannot be run: ${error.message}`
}

/**
 * Runs a Kafka CLI tool to completion, as `bin/kafka-*.sh` do: `runKafkaTool('org.apache.kafka.tools.TopicCommand',
 * ['--bootstrap-server', …], …)`. An exit code other than 0 is a result, not an error.
 */
export async function runKafkaTool(
  className: string,
  args: readonly string[],
  options: ToolOptions,
): Promise<ToolResult> {
  const jars = await kafkaJars()
  const classPath = options.classes === undefined ? jars : `${options.classes}:${jars}`
  const finished = await run('java', javaArgs(TOOL_JVM, classPath, [className, ...args]), options)
  return { code: finished.exitCode, stdout: finished.output.toString(), stderr: finished.errors }
}

/**
 * Resolves when the broker lists itself in Metadata. At that point the broker is unfenced, and topics can be created.
 * Default of `advertisedPort`: the port of the address.
 */
export async function untilServing(
  address: BrokerAddress & { readonly advertisedPort?: number },
  isAlive: () => boolean,
): Promise<boolean> {
  const endMs = performance.now() + READY_MS_MAX
  while (isAlive() && performance.now() < endMs) {
    if (await knowsItself(address, address.advertisedPort ?? address.port)) return true
    await sleep(READY_RETRY_MS)
  }
  return false
}

export class ApacheKafka implements AsyncDisposable {
  readonly #child: Child
  readonly host = '127.0.0.1'
  readonly port: number
  readonly advertisedPort: number
  readonly controllerPort: number
  readonly morePort: number
  readonly dataDirectory: string
  readonly #startedMs: number
  #readyMs = 0

  /** Resolves when the broker is ready. Existing broker data in the directory is reused. */
  static async start(options: ApacheKafkaOptions): Promise<ApacheKafka> {
    const { directory, settings = {}, jvm = SERVER_JVM, environment = {}, formatArgs = [] } = options
    const jars = options.jars ?? (await kafkaJars())
    const ports = options.ports ?? (await reserveKafkaPorts())
    const { advertisedPort = ports.port } = options
    const more = options.moreListener === undefined ? '' : `,${options.moreListener}://127.0.0.1:${ports.morePort}`
    const advertised = { 'advertised.listeners': `PLAINTEXT://127.0.0.1:${advertisedPort}${more}` }
    const dataDirectory = join(directory, 'data')
    const properties = join(directory, 'server.properties')
    writeFileSync(
      properties,
      propertiesText({
        ...singleNode(ports, dataDirectory, settings, more),
        ...(options.controller === undefined ? {} : brokerAlone(ports, options.controller, more)),
        ...advertised,
        ...settings,
      }),
    )
    if (!existsSync(join(dataDirectory, 'meta.properties'))) {
      const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', properties, ...formatArgs]
      await succeed('java', javaArgs(TOOL_JVM, jars, format))
    }
    const classPath = options.classes === undefined ? jars : `${options.classes}:${jars}`
    const kafka = new ApacheKafka(javaArgs(jvm, classPath, ['kafka.Kafka', properties]), {
      ports,
      dataDirectory,
      advertisedPort,
      environment,
    })
    await kafka.#untilReady()
    return kafka
  }

  private constructor(argv: readonly string[], places: Places) {
    this.port = places.ports.port
    this.controllerPort = places.ports.controllerPort
    this.morePort = places.ports.morePort
    this.advertisedPort = places.advertisedPort
    this.dataDirectory = places.dataDirectory
    this.#startedMs = performance.now()
    this.#child = new Child(['java', ...argv], { env: places.environment })
  }

  get pid(): number {
    return this.#child.pid
  }

  /** The bootstrap address, as `HOST:PORT`. */
  get bootstrap(): string {
    return `${this.host}:${this.port}`
  }

  /** The time from the start of the process until it was ready. */
  get readyMs(): number {
    return this.#readyMs
  }

  get isRunning(): boolean {
    return this.#child.isRunning
  }

  /** The tail of the broker's standard output and standard error. */
  get output(): string {
    return this.#child.printed.slice(-OUTPUT_CHARS_MAX)
  }

  signal(name: NodeJS.Signals): void {
    this.#child.signal(name)
  }

  /** Requests a controlled shutdown and waits for the process to exit. Kills the process if that takes too long. */
  async stop(): Promise<void> {
    // A process that is suspended by SIGSTOP handles SIGTERM only after SIGCONT.
    this.signal('SIGCONT')
    this.signal('SIGTERM')
    const guard = setTimeout(() => this.signal('SIGKILL'), STOP_MS_MAX)
    await this.#child.exited
    clearTimeout(guard)
  }

  /** Kills the process. Unlike a power failure, this preserves the page cache. */
  async kill(): Promise<void> {
    await this.#child.kill()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }

  async #untilReady(): Promise<void> {
    const isServing = await untilServing(this, () => this.isRunning)
    this.#readyMs = performance.now() - this.#startedMs
    if (isServing) return
    await this.kill()
    throw new Error(`Cannot start Apache Kafka:\n${this.output}`)
  }
}

interface Places {
  readonly ports: Ports
  readonly dataDirectory: string
  readonly advertisedPort: number
  readonly environment: Readonly<Record<string, string>>
}

interface Ports {
  readonly port: number
  readonly controllerPort: number
  readonly morePort: number
}

function singleNode(
  { port, controllerPort }: Ports,
  data: string,
  settings: Readonly<Record<string, string>>,
  more = '',
) {
  const nodeId = settings['node.id'] ?? '1'
  return {
    'node.id': nodeId,
    'process.roles': 'broker,controller',
    'controller.quorum.voters': `${nodeId}@127.0.0.1:${controllerPort}`,
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}${more}`,
    'controller.listener.names': 'CONTROLLER',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
    'log.dirs': data,
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'share.coordinator.state.topic.replication.factor': '1',
    'share.coordinator.state.topic.min.isr': '1',
  }
}

function brokerAlone({ port }: Ports, controller: { readonly id: number; readonly port: number }, more: string) {
  return {
    'process.roles': 'broker',
    'controller.quorum.voters': `${controller.id}@127.0.0.1:${controller.port}`,
    listeners: `PLAINTEXT://127.0.0.1:${port}${more}`,
  }
}

function propertiesText(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([key, value]) => `${key}=${value}\n`)
    .join('')
}

function javaArgs(jvm: readonly string[], jars: string, rest: readonly string[]): string[] {
  return [...jvm, '-cp', join(jars, '*'), ...rest]
}

/**
 * Returns a directory with these artifacts of `org.apache.kafka` and their dependencies. Maven fetches them on first
 * use.
 */
export function mavenJars(version: string, artifacts: readonly string[] = ['kafka_2.13']): Promise<string> {
  return installOnce(join(cacheDirectory(version), 'lib'), async (directory) => {
    const pom = join(cacheDirectory(version), 'pom.xml')
    writeFileSync(pom, pomOf(version, artifacts))
    const args = ['-q', '-B', '-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${directory}`]
    await succeed('mvn', args, { timeoutMs: FETCH_MS_MAX })
  })
}

function cacheDirectory(version = KAFKA_VERSION): string {
  return join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'ottla', `kafka-${version}`)
}

function pomOf(version: string, artifacts: readonly string[]): string {
  const dependencies = artifacts.map((artifact) => {
    return `<dependency><groupId>org.apache.kafka</groupId><artifactId>${artifact}</artifactId><version>${version}</version></dependency>`
  })
  return `<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>ottla</groupId><artifactId>oracle</artifactId><version>1</version><packaging>pom</packaging>
<dependencies>${dependencies.join('')}</dependencies></project>
`
}

async function knowsItself(address: BrokerAddress, advertisedPort: number): Promise<boolean> {
  try {
    using connection = await RawConnection.open(address)
    const header = { correlationId: 1, clientId: 'interop' }
    connection.write(Buffer.concat(encodeRequest(Metadata, METADATA_VERSION, header, { topics: [] })))
    const guard = setTimeout(() => connection[Symbol.dispose](), RESPONSE_MS_MAX)
    const frame = await connection.frame()
    clearTimeout(guard)
    if (frame === null) return false
    const { brokers } = decodeResponse(Metadata, METADATA_VERSION, frame)
    return brokers.some(({ port }) => port === advertisedPort)
  } catch {
    return false
  }
}

async function sleep(ms: number): Promise<void> {
  const { promise, resolve } = deferred<void>()
  setTimeout(resolve, ms)
  await promise
}

/** Kafka's ports must be chosen before it starts. */
export async function reserveKafkaPorts(): Promise<Ports> {
  return { port: await reservePort(), controllerPort: await reservePort(), morePort: await reservePort() }
}
