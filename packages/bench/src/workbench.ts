/** What the rows of one run share: a directory, the load generators, and the meter of CPU time. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { systemClock } from '@ottla/base/time'
import { kafkaJars } from '../../../tests/support/apache-kafka.ts'
import { type Argv, type GeneratorResult, runCommand, runGenerator } from './child.ts'
import { GeneratorSession } from './generator-session.ts'
import { compile, type Generator } from './generators.ts'
import { sourceFile } from './paths.ts'
import { processSeconds, spentBetween, threadTimes } from './process-usage.ts'
import { awaitQuietDisk } from './quiet-disk.ts'
import { COMPILERS, GENERATOR, type Sample } from './row.ts'

export interface WorkbenchOptions {
  /** Holds the generators and the servers' data. It is created on first use, and removed at the end. */
  readonly directory: string
  readonly isQuick: boolean
  /** Records the version of a server for the report. */
  readonly noteVersion: (server: string, version: string) => void
}

/** What a load has done: bytes of record values before compression, requests, or operations of an application. */
export type Work = ({ readonly bytes: number } | { readonly requests: number } | { readonly operations: number }) & {
  /** The duration by the generator's own clock. Default: the time that the load took. */
  readonly seconds?: number
  /** Additional metrics. */
  readonly more?: Sample
}

/** The commands of load/KafkaTools.java. */
type KafkaTool = 'producer' | 'consumer' | 'keyed' | 'connect' | 'exchange' | 'call' | 'repeat' | 'disconnect'

export const RUN_MS_MAX = 180_000
/** `--quick` divides each count by this. */
const QUICK_DIVISOR = 20
/** The heap is touched at startup, so that no round pays for its first use. */
const TOOLS_JVM = ['-Xmx1G', '-Xms1G', '-XX:+UseSerialGC', '-XX:+AlwaysPreTouch']

export class Workbench implements AsyncDisposable {
  readonly #options: WorkbenchOptions
  readonly #made = new Map<string, Promise<unknown>>()
  #tools: GeneratorSession | null = null
  #names = 0
  /** Disposed at the end of the run. */
  readonly stack = new AsyncDisposableStack()

  constructor(options: WorkbenchOptions) {
    this.#options = options
  }

  get directory(): string {
    mkdirSync(this.#options.directory, { recursive: true })
    return this.#options.directory
  }

  noteVersion(server: string, version: string): void {
    this.#options.noteVersion(server, version)
  }

  /** Returns the amount of work for this run. */
  count(full: number): number {
    return this.#options.isQuick ? Math.ceil(full / QUICK_DIVISOR) : full
  }

  /** Returns a new name for a topic or a file. */
  newName(): string {
    return `bench${++this.#names}`
  }

  newPath(): string {
    return `${this.directory}/${this.newName()}`
  }

  /** Writes a file, and returns its path. */
  write(content: Buffer | string): string {
    const path = this.newPath()
    writeFileSync(path, content)
    return path
  }

  /** Calls `make` only on the first use of the key, even if it failed. */
  async once<T>(key: string, make: () => Promise<T>): Promise<T> {
    if (!this.#made.has(key)) this.#made.set(key, make())
    return (await this.#made.get(key)) as T
  }

  async program(name: Generator): Promise<string> {
    return await this.once(name, () => compile(name, this.directory))
  }

  async generate(name: Generator, argv: Argv, { timeoutMs = RUN_MS_MAX } = {}): Promise<GeneratorResult> {
    return await runGenerator(await this.program(name), argv, { timeoutMs })
  }

  /** Runs one of Kafka's performance tools in the JVM that all rows share, and returns its output. */
  async kafkaTool(tool: KafkaTool, argv: Argv): Promise<string> {
    this.#tools ??= this.stack.use(
      await GeneratorSession.start('java', [
        ...TOOLS_JVM,
        '-cp',
        `${await kafkaJars()}/*`,
        sourceFile('load/KafkaTools.java'),
      ]),
    )
    try {
      return (await this.#tools.request([tool, ...argv].join('\t'))).replaceAll('\t', '\n')
    } catch (error) {
      this.#tools = null
      throw error
    }
  }

  /**
   * Writes all dirty pages of the directory's file system, whose writeback would otherwise slow down the next round.
   */
  async sync(): Promise<void> {
    await runCommand('sync', ['-f', this.directory], { timeoutMs: RUN_MS_MAX })
  }

  /** Like `sync`, and also waits until the disk no longer stalls because of earlier rounds (quiet-disk.ts). */
  async settle(): Promise<void> {
    await this.sync()
    if (!this.#options.isQuick) await awaitQuietDisk(`${this.directory}/probe`)
  }

  /** Supplies the kernel with pages that were just in use, until the result is disposed (load/warm-pages.c). */
  async warmPages(bytes: number): Promise<AsyncDisposable> {
    return await GeneratorSession.start(await this.program('warm-pages'), ['-n', Math.ceil(bytes)])
  }

  /**
   * Runs a load, and returns its rate and the CPU time of the server's processes for a unit, without that of a JVM's
   * compilers.
   */
  async meter(pids: readonly number[], load: () => Promise<Work>): Promise<Sample> {
    const [threads, generator, startMs] = [threadTimes(pids), this.#generatorSeconds(), systemClock.monotonicMs()]
    const done = await load()
    const seconds = done.seconds ?? (systemClock.monotonicMs() - startMs) / 1000
    const { work, compilers } = spentBetween(threads, threadTimes(pids))
    return {
      ...done.more,
      ...rateAndCost(done, { seconds, cpuSeconds: work }),
      ...(compilers === null ? {} : { [COMPILERS]: (compilers / (compilers + work)) * 100 }),
      [GENERATOR]: (this.#generatorSeconds() - generator) / work,
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stack.disposeAsync()
    rmSync(this.#options.directory, { recursive: true, force: true })
  }

  /** Every generator except the JVM is a child process that has exited when its load ends. */
  #generatorSeconds(): number {
    return processSeconds(process.pid).children + (this.#tools === null ? 0 : processSeconds(this.#tools.pid).own)
  }
}

function rateAndCost(done: Work, { seconds, cpuSeconds }: { seconds: number; cpuSeconds: number }): Sample {
  if ('bytes' in done) return { 'MB/s': done.bytes / 1e6 / seconds, 'CPU s/GB': (cpuSeconds / done.bytes) * 1e9 }
  if ('requests' in done)
    return { 'requests/s': done.requests / seconds, 'CPU µs/request': (cpuSeconds / done.requests) * 1e6 }
  return { 'operations/s': done.operations / seconds, 'CPU ms/operation': (cpuSeconds / done.operations) * 1e3 }
}
