/** A long-running child process whose output goes to a file. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'

export class LoggedProcess implements AsyncDisposable {
  /** Resolves with the exit code, which is 137 if a signal ended the process. */
  readonly exited: Promise<number>
  readonly #child: ChildProcess

  constructor([command, ...args]: readonly string[], { log, env }: { log: string; env?: NodeJS.ProcessEnv }) {
    const output = openSync(log, 'a')
    this.#child = spawn(command!, args, { stdio: ['ignore', output, output], ...(env && { env }) })
    closeSync(output)
    const kill = () => this.#child.kill('SIGKILL')
    process.once('exit', kill)
    this.exited = once(this.#child, 'exit').then(([code]) => {
      process.off('exit', kill)
      return code ?? 137
    })
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** Sends SIGTERM, and SIGKILL after the grace period. Resolves with the exit code. */
  async stop(graceMs: number): Promise<number> {
    this.#child.kill('SIGTERM')
    const deadline = AbortSignal.timeout(graceMs)
    deadline.addEventListener('abort', () => this.#child.kill('SIGKILL'))
    return await this.exited
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(0)
  }
}
