/** Runs three brokers from this clone's sources with load/write-trace.ts, which cannot reach into the packed bundle. */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { OTTLA_OF_SOURCES } from '../../../../tests/support/processes.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { sourceFile } from '../paths.ts'
import type { Workbench } from '../workbench.ts'
import type { BrokerTrace } from '../write-parts.ts'
import { startOttla } from './ottla.ts'
import type { LiveBroker, System } from './system.ts'

export class TracedCluster implements AsyncDisposable {
  readonly brokers: LiveBroker
  readonly #directory: string

  private constructor(brokers: LiveBroker, directory: string) {
    this.brokers = brokers
    this.#directory = directory
  }

  static async start(bench: Workbench, system: System): Promise<TracedCluster> {
    const directory = bench.newPath()
    mkdirSync(directory)
    const preload = pathToFileURL(sourceFile('load/write-trace.ts'))
    const wrapper = ['env', `NODE_OPTIONS=--import=${preload}`, `OTTLA_BENCH_TRACES=${directory}`]
    const brokers = await startOttla(bench, { system, command: OTTLA_OF_SOURCES, wrapper, brokers: 3 })
    return new TracedCluster(brokers, directory)
  }

  /** Resolves with each broker's events since the previous call. */
  async takeTraces(): Promise<BrokerTrace[]> {
    const take = async (pid: number): Promise<BrokerTrace> => {
      const path = `${this.#directory}/${pid}.json`
      process.kill(pid, 'SIGUSR2')
      await waitUntil(`the trace of process ${pid}`, () => existsSync(path))
      const trace = JSON.parse(readFileSync(path, 'utf8'))
      rmSync(path)
      return trace
    }
    return await Promise.all(this.brokers.pids.map(take))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.brokers[Symbol.asyncDispose]()
  }
}
