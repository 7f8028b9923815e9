/**
 * One broker in its own process, started as users start it. The broker is ready when it prints its `ready` line. Its
 * log (standard error) is stored as lines, so that tests can check it.
 */
import { Child } from './child.ts'
import { OTTLA } from './processes.ts'

export interface BrokerProcessOptions {
  readonly dataDir: string
  /** The listen address. Default: 127.0.0.1:0, a free port. Null uses the listeners in the settings. */
  readonly listen?: string | null
  /** Additional arguments, such as `--set name=value`, `--http HOST:PORT` or a settings file. */
  readonly args?: readonly string[]
  /** A prefix for the broker's command line, such as strace. Signals then go to the wrapper process. */
  readonly wrapper?: readonly string[]
  /** The `ottla` command to start the broker with. Default: this version's command. */
  readonly ottla?: string
}

const SENDFILE = /\bevent\W+sendfile\.(enabled|disabled)\b/
const READY = /^ready kafka:\/\/(.+):(\d+)$/m

/**
 * Settings for all brokers of this version, such as `log.journal=false`; an older version may not support them. A
 * test's own settings take precedence.
 */
const SETTINGS = (process.env['OTTLA_SET'] ?? '').split(' ').flatMap((one) => (one === '' ? [] : ['--set', one]))

/** Thrown if the broker exits before it is ready. */
export class NotReadyError extends Error {
  readonly exitCode: number | null
  readonly errors: string

  constructor(exitCode: number | null, errors: string) {
    super(`The broker exited with code ${exitCode} before it was ready\n${errors}`)
    this.exitCode = exitCode
    this.errors = errors
  }
}

export class BrokerProcess extends Child {
  #address = { host: '', port: 0 }

  /** Resolves when the broker is ready. Rejects with NotReadyError. */
  static async start(options: BrokerProcessOptions): Promise<BrokerProcess> {
    const broker = BrokerProcess.launch(options)
    await broker.ready()
    return broker
  }

  /** Starts the process, and does not wait until the broker is ready. */
  static launch(options: BrokerProcessOptions): BrokerProcess {
    const { dataDir, listen = '127.0.0.1:0', args = [], wrapper = [], ottla = OTTLA } = options
    const place = listen === null ? [] : ['--listen', listen]
    const settings = ottla === OTTLA ? SETTINGS : []
    return BrokerProcess.of([...wrapper, ottla, 'start', '--data', dataDir, ...place, ...settings, ...args])
  }

  /** Like `launch`, but with the whole command line. */
  static of(command: readonly string[]): BrokerProcess {
    return new BrokerProcess(command)
  }

  async ready({ timeoutMs }: { readonly timeoutMs?: number } = {}): Promise<void> {
    const match = await this.watchOutput('the ready line', () => READY.exec(this.output), timeoutMs)
    if (match === null) throw new NotReadyError((await this.exited).exitCode, this.errors)
    this.#address = { host: match[1]!, port: Number(match[2]) }
  }

  get host(): string {
    return this.#address.host
  }

  get port(): number {
    return this.#address.port
  }

  get bootstrap(): string {
    return `${this.host}:${this.port}`
  }

  /** The endpoint with the metrics and the console, if the arguments include `--http`. */
  get httpUrl(): string {
    return /^admin (\S+)$/m.exec(this.output)![1]!
  }

  /** The log line with which every startup states whether it uses sendfile. */
  get sendfileLine(): string | undefined {
    return this.errors.split('\n').find((line) => SENDFILE.test(line))
  }

  /** The complete log lines so far, except `sendfileLine`. */
  get logLines(): string[] {
    return this.errors
      .split('\n')
      .slice(0, -1)
      .filter((line) => !SENDFILE.test(line))
  }

  /** Resolves with the log lines after the first `from` lines, when there are at least `count` of them. */
  async logLinesFrom(from: number, count: number): Promise<string[]> {
    const enough = (): string[] | null => (this.logLines.length < from + count ? null : this.logLines.slice(from))
    const lines = await this.watchOutput(`${count} more log lines`, enough)
    if (lines === null) throw new Error(`The broker exited. Its log was:\n${this.errors}`)
    return lines
  }
}
