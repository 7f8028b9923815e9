/**
 * One cluster in the comparison. Runs an action's commands against it, checks what each must print, and records the
 * output.
 */
import assert from 'node:assert/strict'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { MECHANISM } from '../../chaos/secured/cluster-files.ts'
import type { ToolResult } from '../../support/apache-kafka.ts'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import type { Cluster, Node } from './clusters.ts'
import { normalized, type Printed } from './comparison.ts'
import { type KafkaTool, toolArgs } from './kafka-tools.ts'
import type { RunOptions, ToolRunner } from './tool-runner.ts'

/** The time for a change to become visible. */
const SETTLE_MS_MAX = 30_000
const RETRY_MS = 500
const PASSWORD = 'secret'
/** The operator is no super user, so that the authorizer checks each request. The guest has no ACLs. */
const OPERATOR_RESOURCES =
  '--cluster --topic * --group * --transactional-id * --delegation-token * --user-principal User:guest'

export interface CommandOptions extends RunOptions {
  /** The name of the client's settings file. Default: `operator`. */
  readonly as?: string
  /** Whether the command has its own arguments for the connection. */
  readonly isBare?: boolean
  /** Text that differs between two runs on one cluster, such as a rate. */
  readonly varies?: RegExp
  /** Extracts what is compared from the output, if `varies` cannot. */
  readonly view?: (output: string) => string
}

/** What a command must print. Columns are separated by single spaces. */
export type Shown = RegExp | ((output: string) => boolean)

export interface Recording {
  readonly printed: Printed[]
  readonly steps: Step[]
  readonly problems: string[]
}

interface Expectation extends CommandOptions {
  readonly shown: Shown
  readonly fails?: boolean | null
  readonly retries?: boolean
}

export class Side implements AsyncDisposable {
  readonly directory = new TempDirectory('tools')
  readonly ca: CertificateAuthority
  /** A super user's client, for fixtures. */
  readonly client: Client
  readonly #cluster: Cluster
  readonly #runner: ToolRunner
  readonly #fixtures = new Map<unknown, Promise<unknown>>()
  #recording: Recording = { printed: [], steps: [], problems: [] }

  static async open(cluster: Cluster, parts: { runner: ToolRunner; ca: CertificateAuthority }): Promise<Side> {
    const client = await openClient({ bootstrap: `127.0.0.1:${cluster.nodes[0]!.plaintextPort}` })
    const side = new Side(cluster, { ...parts, client })
    const { problems } = await side.record(() => side.#addUsers())
    assert.deepEqual(problems, [])
    return side
  }

  private constructor(cluster: Cluster, parts: { runner: ToolRunner; ca: CertificateAuthority; client: Client }) {
    this.#cluster = cluster
    this.#runner = parts.runner
    this.ca = parts.ca
    this.client = parts.client
  }

  get name(): Cluster['name'] {
    return this.#cluster.name
  }

  get bootstrap(): string {
    return `127.0.0.1:${this.node(1).securedPort}`
  }

  node(id: number): Node {
    return this.#cluster.nodes[id - 1]!
  }

  async record(action: (side: Side) => Promise<unknown>): Promise<Recording> {
    this.#recording = { printed: [], steps: [], problems: [] }
    await action(this).catch((error: Error) => this.#recording.problems.push(`${this.name}: ${error.stack}`))
    return this.#recording
  }

  /** Runs a command that must exit with 0. Its arguments are separated by spaces. Returns its output. */
  run(command: string, shown: Shown = /^/, options: CommandOptions = {}): Promise<string> {
    return this.#expect(command, { ...options, shown })
  }

  /** Runs a command that must exit with another code than 0. */
  fail(command: string, shown: Shown, options: CommandOptions = {}): Promise<string> {
    return this.#expect(command, { ...options, shown, fails: true })
  }

  /**
   * Like `run`, for a command that only reads. It is repeated until the broker that it asks knows of the last change.
   */
  until(command: string, shown: Shown, options: CommandOptions = {}): Promise<string> {
    return this.#expect(command, { ...options, shown, retries: true })
  }

  /**
   * Runs a command whose outcome is known to differ. Its exit code is the last line of its output, as `(exit code 1)`.
   */
  differently(command: string, shown: Record<Cluster['name'], Shown>, options: CommandOptions = {}): Promise<string> {
    return this.#expect(command, { ...options, shown: shown[this.name], fails: null })
  }

  /** Starts a command that runs until the result is disposed. Its output is not compared. */
  background(command: string, options: CommandOptions = {}): AsyncDisposable {
    const stop = new AbortController()
    const running = this.#execute(command, { ...options, signal: stop.signal })
    return {
      [Symbol.asyncDispose]: async () => {
        stop.abort()
        const { code, stdout, stderr } = await running
        this.#recording.steps.push({ command: `[${this.name}] ${command} &`, code, output: stdout + stderr })
      },
    }
  }

  /** Compares a fact that no tool shows. */
  note(what: string, fact: string): void {
    this.#recording.printed.push({ command: what, code: 0, comparable: fact })
    this.#recording.steps.push({ command: `[${this.name}] ${what}`, code: 0, output: fact })
  }

  /** Sets up a fixture that several actions share, unless that has been done. */
  once<T>(fixture: (side: Side) => Promise<T>): Promise<T> {
    if (!this.#fixtures.has(fixture)) this.#fixtures.set(fixture, fixture(this))
    return this.#fixtures.get(fixture) as Promise<T>
  }

  /** Writes a file, and returns its path. An object is written as JSON. */
  file(name: string, content: string | object): string {
    return this.directory.write(name, [typeof content === 'string' ? content : JSON.stringify(content)])
  }

  /** The settings of a client of the secured listener. */
  clientSettings(login = `username="operator" password="${PASSWORD}"`): string[] {
    return [
      ...['security.protocol=SASL_SSL', `sasl.mechanism=${MECHANISM}`, ...storeSettings({ trustStore: this.ca.cert })],
      `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required ${login};`,
    ]
  }

  /**
   * `replicas` has the form of `--replica-assignment`. Each partition gets the values, with the timestamps 1,000,
   * 2,000, … after `epochMs`.
   */
  async topic(
    name: string,
    {
      replicas = '1:2:3',
      values = [] as readonly string[],
      epochMs = systemClock.wallMs() - 60_000,
      configs = {},
    } = {},
  ): Promise<void> {
    const assignments = replicas.split(',').map((ids) => ids.split(':').map(Number))
    const [created] = await createTopics(this.client, [
      { name, assignments, configs: { 'retention.ms': '-1', ...configs } },
    ])
    assert.equal(created!.error, null)
    await using producer = new Producer(this.client)
    for (const partition of assignments.keys()) {
      for (const [i, value] of values.entries())
        await producer.send(name, { partition, value, timestampMs: epochMs + 1000 * (i + 1) })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client[Symbol.asyncDispose]()
    this.directory[Symbol.dispose]()
  }

  async #addUsers(): Promise<void> {
    const plaintext = `--bootstrap-server 127.0.0.1:${this.node(1).plaintextPort}`
    const bare = { isBare: true }
    for (const user of ['operator', 'guest']) {
      this.directory.write(user, this.clientSettings(`username="${user}" password="${PASSWORD}"`))
      const credential = `${MECHANISM}=[password=${PASSWORD}]`
      await this.run(`kafka-configs ${plaintext} --alter --user ${user} --add-config ${credential}`, /Completed/, bare)
    }
    const allow = `--add --allow-principal User:operator --operation All ${OPERATOR_RESOURCES}`
    await this.run(`kafka-acls ${plaintext} ${allow}`, /Adding/, bare)
    for (const id of [1, 2, 3]) await this.until(`kafka-configs --describe --broker ${id}`, /configs for broker/)
  }

  async #expect(command: string, expectation: Expectation): Promise<string> {
    const { shown, fails = false, retries = false, varies, view = (output: string) => output } = expectation
    const endMs = systemClock.monotonicMs() + SETTLE_MS_MAX
    for (;;) {
      const { code, stdout, stderr } = await this.#execute(command, expectation)
      const output = this.#anonymous(`${stdout}${stderr}`)
      const checked = `${output.replaceAll(/[ \t]+/g, ' ').replaceAll(/^ | $/gm, '')}${fails === null ? `(exit code ${code})` : ''}`
      const hasCode = fails === null || expectation.stopAt !== undefined || (code !== null && (code !== 0) === fails)
      const isRight = hasCode && (shown instanceof RegExp ? shown.test(checked) : shown(checked))
      if (!isRight && retries && systemClock.monotonicMs() < endMs) {
        await systemTimers.sleep(RETRY_MS)
        continue
      }
      const name = this.#anonymous(command)
      const { printed, steps, problems } = this.#recording
      if (!isRight)
        problems.push(
          `${this.name}: ${name}\n  expected ${shown}; exit code ${code}:\n${normalized(output).replaceAll(/\n+/g, '\n').slice(0, 1500)}`,
        )
      const viewed = isRight ? view(checked) : checked
      const steady = normalized(varies === undefined ? viewed : viewed.replace(new RegExp(varies, 'gm'), '<varies>'))
      printed.push({ command: name, code, comparable: fails === null ? null : steady })
      steps.push({ command: `[${this.name}] ${name}`, code, output })
      return output
    }
  }

  #execute(command: string, options: CommandOptions): Promise<ToolResult> {
    const [tool, ...args] = command.split(' ') as [KafkaTool, ...string[]]
    const connection = [
      '--bootstrap-server',
      this.bootstrap,
      '--command-config',
      this.directory.of(options.as ?? 'operator'),
    ]
    return this.#runner.run(tool, options.isBare ? args : toolArgs(tool, args, connection), options)
  }

  /** Replaces the ports and paths of this cluster with names. */
  #anonymous(text: string): string {
    let result = text.replaceAll(this.directory.path, '<files>').replaceAll(this.#cluster.keyStore, '<keystore>')
    for (const [i, { plaintextPort, securedPort, directories }] of this.#cluster.nodes.entries()) {
      result = result
        .replaceAll(directories[1]!, `<second-${i + 1}>`)
        .replaceAll(directories[0]!, `<first-${i + 1}>`)
        .replaceAll(new RegExp(`\\b${plaintextPort}\\b`, 'g'), `<plaintext-${i + 1}>`)
        .replaceAll(new RegExp(`\\b${securedPort}\\b`, 'g'), `<secured-${i + 1}>`)
    }
    return result
  }
}
