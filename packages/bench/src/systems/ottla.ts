/** Runs Ottla for the benchmark with `ottla start`, in a dedicated data directory. */

import { untilServing } from '../../../../tests/support/apache-kafka.ts'
import { BrokerProcess } from '../../../../tests/support/broker-process.ts'
import { OTTLA as COMMAND } from '../../../../tests/support/processes.ts'
import { CommandError, runCommand } from '../child.ts'
import { type LoopReading, parseLoopReading } from '../loop-delay.ts'
import type { LiveBroker, StartOptions, SystemName, SystemUnderTest } from './system-under-test.ts'

export interface OttlaOptions extends StartOptions {
  /** The version of Ottla to run. Defaults to `ottla`, the current version. */
  readonly version?: SystemName
  /** The broker's settings. If they include `listeners`, the first listener must not use TLS. Default: one listener on a free port. */
  readonly settings?: Readonly<Record<string, string>>
  /** The number of brokers, each of which runs in a child process of the launched process. Default: a single broker. */
  readonly brokers?: number
  /** Whether all brokers run in the launched process itself. */
  readonly inProcess?: boolean
  /** Environment variables for the broker, in addition to those of this process. */
  readonly environment?: Readonly<Record<string, string>>
}

// As for Kafka, deleted files are removed immediately. Otherwise the kernel would write back their dirty pages during the next workload.
const SETTINGS = { 'log.segment.delete.delay.ms': '100' }

const VERSION_MS_MAX = 10_000
const STOP_MS_MAX = 120_000
/** The number of broker log lines included in error messages. The log contains only warnings and errors. */
const LOG_LINES_SHOWN = 40

export const OTTLA = systemOf('ottla')
/** The earlier Ottla version that serves as a baseline. The environment variable OTTLA_EARLIER specifies its command. */
export const EARLIER = systemOf('earlier')

function systemOf(version: SystemName): SystemUnderTest {
  return {
    name: version,
    describe: async () => {
      const number = await runCommand(commandOf(version), ['--version'], { timeoutMs: VERSION_MS_MAX })
      return `Ottla ${number.trim()}, Node ${process.version}`
    },
    settings: ['its defaults', ...Object.entries(SETTINGS).map(([name, value]) => `${name}=${value}`)],
    topicConfigs: { synced: {}, cached: { 'write.caching': 'true' } },
    warmUpSeconds: { full: 10, quick: 4 },
    start: async (options) => await startOttla({ ...options, version, settings: SETTINGS }),
  }
}

/** Returns the `ottla` command for the given version. Throws CommandError if OTTLA_EARLIER is needed but not set. */
export function commandOf(version: SystemName): string {
  const command = version === 'earlier' ? process.env['OTTLA_EARLIER'] : COMMAND
  if (command === undefined) throw new CommandError('Set OTTLA_EARLIER to the `ottla` command of the earlier version')
  return command
}

/** Starts Ottla, and resolves when it serves requests. Rejects with CommandError. */
export async function startOttla(options: OttlaOptions): Promise<OttlaBroker> {
  const { dataDirectory, settings = {}, watchesLoop = true, clock, brokers, inProcess } = options
  const several = brokers === undefined ? [] : ['--brokers', `${brokers}`, ...(inProcess ? ['--in-process'] : [])]
  const pairs = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  const args = [...(watchesLoop ? ['--http', '127.0.0.1:0'] : []), '--log-level', 'warn', ...several, ...pairs]
  const variables = Object.entries(options.environment ?? {}).map(([name, value]) => `${name}=${value}`)
  const startedMs = clock.monotonicMs()
  const process = BrokerProcess.launch({
    dataDir: dataDirectory,
    ottla: commandOf(options.version ?? 'ottla'),
    args,
    wrapper: variables.length === 0 ? [] : ['env', ...variables],
    ...('listeners' in settings ? { listen: null } : {}),
  })
  try {
    await process.ready()
    const [host = '', port] = process.bootstrap.split(',')[0]!.split(':')
    const isServing = await untilServing({ host, port: Number(port) }, () => process.isRunning)
    if (!isServing) throw new Error(`The broker does not respond. ${logOf(process)}`)
    return new OttlaBroker(process, options, clock.monotonicMs() - startedMs)
  } catch (error) {
    await process.kill()
    if (options.keepsData !== true) await options.disk.removeTree(dataDirectory)
    throw new CommandError(error instanceof Error ? error.message : String(error), { cause: error })
  }
}

export class OttlaBroker implements LiveBroker {
  readonly #process: BrokerProcess
  readonly #options: OttlaOptions
  readonly readyMs: number

  constructor(process: BrokerProcess, options: OttlaOptions, readyMs: number) {
    this.#process = process
    this.#options = options
    this.readyMs = readyMs
  }

  /** HOST:PORT of each broker, separated by commas. */
  get bootstrap(): string {
    return this.#process.bootstrap
  }

  get pid(): number {
    return this.#process.pid
  }

  /** The process ids of the brokers: either the launched process itself, or its child processes. */
  get brokerPids(): readonly number[] {
    const { brokers, inProcess, disk } = this.#options
    if (brokers === undefined || brokers === 1 || inProcess === true) return [this.pid]
    const children = disk.readFile(`/proc/${this.pid}/task/${this.pid}/children`).toString()
    return children.trim().split(' ').map(Number)
  }

  get obituary(): string | null {
    return this.#process.isRunning ? null : `The broker has exited. ${logOf(this.#process)}`
  }

  /** The HTTP endpoint that serves the metrics and the console. Available only with `watchesLoop`. */
  get httpUrl(): string {
    return this.#process.httpUrl
  }

  get logDirectory(): string {
    return this.#options.dataDirectory
  }

  signal(name: NodeJS.Signals): void {
    this.#process.signal(name)
  }

  async loopReading(): Promise<LoopReading | null> {
    if (this.#options.watchesLoop === false) return null
    const response = await fetch(`${this.httpUrl}/metrics`)
    return parseLoopReading(await response.text())
  }

  /** Stops the broker, waits for it to exit, and removes its data. Idempotent. */
  async [Symbol.asyncDispose](): Promise<void> {
    const { keepsData = false, dataDirectory, disk, timers } = this.#options
    const killing = timers.after(STOP_MS_MAX, () => this.#process.signal('SIGKILL'))
    // A suspended process handles SIGTERM only after it has been resumed.
    this.#process.signal('SIGCONT')
    await this.#process.stop()
    killing.cancel()
    if (!keepsData) await disk.removeTree(dataDirectory)
  }
}

function logOf({ logLines }: BrokerProcess): string {
  return logLines.slice(-LOG_LINES_SHOWN).join('\n')
}
