/**
 * Runs Kafka's tools. Most share one JVM (ToolHost.java), because starting one costs ten times as much as a typical
 * run.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { type Deferred, deferred } from '@ottla/base'
import { KAFKA_VERSION, kafkaJars, runKafkaTool, TOOL_JVM, type ToolResult } from '../../support/apache-kafka.ts'
import { KAFKA_TOOLS, type KafkaTool, NEEDS_OWN_JVM } from './kafka-tools.ts'
import { withoutLoggerNotice } from './tool-output.ts'

/** The timeout of a tool. It only guards against hangs. */
const TOOL_MS_MAX = 120_000
const TOOLS_JAR = `kafka-tools-${KAFKA_VERSION}.jar`

export interface RunOptions {
  readonly input?: string | undefined
  /** Stops the tool, as SIGTERM does. */
  readonly signal?: AbortSignal | undefined
  /** Stops a tool with its own JVM once it has printed this. */
  readonly stopAt?: RegExp | undefined
  /** A directory with additional classes, for a tool with its own JVM. */
  readonly classes?: string | undefined
}

export class ToolRunner implements Disposable {
  readonly #host: ChildProcessByStdio<Writable, Readable, null>
  readonly #pending = new Map<number, Deferred<ToolResult>>()
  readonly #exited = deferred<never>()
  #nextId = 0

  static async start(): Promise<ToolRunner> {
    return new ToolRunner(await kafkaJars())
  }

  private constructor(jars: string) {
    const shared = readdirSync(jars).flatMap((name) => (name === TOOLS_JAR ? [] : [join(jars, name)]))
    const program = [join(import.meta.dirname, 'ToolHost.java'), join(jars, TOOLS_JAR)]
    const args = [...TOOL_JVM, '-Xmx1G', '-cp', shared.join(delimiter), ...program]
    this.#host = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#exited.promise.catch(() => {})
    this.#host.on('error', this.#exited.reject).stdin.on('error', () => {})
    this.#host.on('close', (code) => this.#exited.reject(new Error(`The tools' JVM has exited with code ${code}`)))
    createInterface(this.#host.stdout).on('line', (line) => {
      const { id, ...result } = JSON.parse(line) as ToolResult & { id: number }
      this.#pending.get(id)?.resolve(result)
    })
  }

  /** An exit code other than 0 is a result, not an error. It is null if the tool has timed out. */
  async run(tool: KafkaTool, args: readonly string[], options: RunOptions = {}): Promise<ToolResult> {
    const result = NEEDS_OWN_JVM.includes(tool)
      ? await runKafkaTool(KAFKA_TOOLS[tool], args, { ...options, timeoutMs: TOOL_MS_MAX })
      : await this.#runInHost({ main: KAFKA_TOOLS[tool], args }, options)
    return { ...result, stderr: withoutLoggerNotice(result.stderr) }
  }

  async #runInHost(command: object, { input = '', signal }: RunOptions): Promise<ToolResult> {
    const [id, result] = [this.#nextId++, deferred<ToolResult>()]
    const send = (request: object): void => void this.#host.stdin.write(`${JSON.stringify({ id, ...request })}\n`)
    const timer = setTimeout(() => result.resolve({ code: null, stdout: '', stderr: 'Timed out' }), TOOL_MS_MAX)
    this.#pending.set(id, result)
    send({ ...command, input })
    signal?.addEventListener('abort', () => send({}))
    return await Promise.race([result.promise, this.#exited.promise]).finally(() => {
      clearTimeout(timer)
      this.#pending.delete(id)
    })
  }

  /** The JVM exits at the end of its input, and so also if this process dies. */
  [Symbol.dispose](): void {
    this.#host.stdin.end()
  }
}
