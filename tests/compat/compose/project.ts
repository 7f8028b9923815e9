/** A Compose project with a random name. Disposal removes its containers, networks and volumes, and nothing else. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import { type Finished, run, succeed } from '../../support/processes.ts'

const WAIT_MS_MAX = 180_000
const POLL_INTERVAL_MS = 1000

export interface Engine {
  /** `docker compose`, or the program of its own. */
  readonly compose: readonly string[]
  /** The variables that the files interpolate. */
  readonly env: { readonly IMAGE: string; readonly CERTIFICATES: string }
  /** Aborts when the user interrupts the program. */
  readonly signal: AbortSignal
}

interface Container {
  readonly Service: string
  readonly State: string
  readonly Health: string
  readonly ExitCode: number
}

export class Project implements AsyncDisposable {
  readonly #name = `ottla-test-${randomUUID().slice(0, 8)}`
  readonly #engine: Engine
  /** The Compose file, which may be changed between commands. */
  readonly file: { services: Record<string, Record<string, unknown>> }

  constructor(engine: Engine, file: Project['file']) {
    engine.signal.throwIfAborted()
    this.#engine = engine
    this.file = file
  }

  attempt(...args: string[]): Promise<Finished> {
    const { compose, env } = this.#engine
    const all = [...compose.slice(1), '--progress', 'quiet', '--project-name', this.#name, '--file', '-', ...args]
    return run(compose[0]!, all, { env, input: JSON.stringify(this.file), timeoutMs: WAIT_MS_MAX })
  }

  async output(...args: string[]): Promise<string> {
    const { exitCode, output, errors } = await this.attempt(...args)
    if (exitCode !== 0) assert.fail(`compose ${args.join(' ')}: ${output}${errors}${await this.logs()}`)
    return String(output)
  }

  async logs(): Promise<string> {
    const { output, errors } = await this.attempt('logs', '--tail', '40')
    return `${output}${errors}`
  }

  exec(command: string, service = 'kafka'): Promise<string> {
    return this.output('exec', '-T', service, 'sh', '-ec', command)
  }

  /** Resolves when each container is healthy or has exited, with the exit code of each one that has failed. */
  async up(): Promise<Record<string, number>> {
    await this.output('up', '--detach')
    let containers: Container[] = []
    await this.until('the containers to be healthy', async () => {
      const lines = (await this.output('ps', '--all', '--format', 'json')).trim().split('\n')
      containers = lines.map((line) => JSON.parse(line))
      return containers.every(({ State, Health }) => State === 'exited' || Health === 'healthy')
    })
    return Object.fromEntries(containers.flatMap(({ Service, ExitCode }) => (ExitCode ? [[Service, ExitCode]] : [])))
  }

  async start(): Promise<void> {
    const failed = Object.keys(await this.up())
    if (failed.length > 0) assert.fail(`${failed.join(', ')} failed:\n${await this.logs()}`)
  }

  /** Polls seldom, because each check starts processes. */
  async until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX
    while (!(await isDone())) {
      if (performance.now() > endMs) assert.fail(`Timed out waiting for ${what}:\n${await this.logs()}`)
      await setTimeout(POLL_INTERVAL_MS, null, { signal: this.#engine.signal })
    }
  }

  /** `down` alone would leave the anonymous volumes behind. */
  async removeContainers(): Promise<void> {
    await this.output('rm', '--stop', '--force', '--volumes')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // Compose leaves an anonymous volume behind if a recreated container has inherited it.
    const ids = (await this.output('ps', '--all', '--quiet')).match(/\S+/g)
    const mounts =
      ids && (await succeed('docker', ['inspect', '--format', '{{range .Mounts}}{{.Name}} {{end}}', ...ids]))
    await this.output('down', '--volumes', '--remove-orphans', '--timeout', '1')
    const anonymous = mounts?.output.toString().match(/\b[\da-f]{64}\b/g)
    if (anonymous) await succeed('docker', ['volume', 'rm', '--force', ...anonymous])
  }
}
