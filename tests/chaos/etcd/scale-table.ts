/**
 * Measures each phase of the scale test: its duration, the store's load, and the CPU time of the store and the brokers.
 */
import { systemClock } from '@ottla/base/time'
import type { StoreLoad } from './measured-store.ts'
import type { ScaleFixture } from './scale-fixture.ts'

const MILLION = 1e6

interface Reading extends StoreLoad {
  readonly brokersCpuSeconds: number
}

export class PhaseTable {
  readonly #cluster: ScaleFixture
  readonly #rows: string[][] = []

  constructor(cluster: ScaleFixture) {
    this.#cluster = cluster
  }

  /** Runs and measures one phase. `act` may return additional results for the table. */
  async phase(name: string, act: () => Promise<string>): Promise<void> {
    this.#cluster.takeCommits()
    const before = await this.#read()
    const startMs = systemClock.monotonicMs()
    const notes = await act()
    const seconds = (systemClock.monotonicMs() - startMs) / 1000
    const after = await this.#read()
    const row = [name, `${seconds.toFixed(2)} s`, ...this.#stats(before, after, seconds), notes]
    this.#rows.push(row)
    process.stdout.write(`${row.join(' | ')}\n`)
  }

  print(): void {
    const head = ['phase', 'time', 'txns (a second)', 'puts', 'commit p50 / p99 / max ms', 'sync ms', 'database']
    const rows = [[...head, 'CPU s: store, brokers', ''], ...this.#rows]
    process.stdout.write(`\n${rows.map((row) => `| ${row.join(' | ')} |`).join('\n')}\n`)
  }

  #stats(before: Reading, after: Reading, seconds: number): string[] {
    const txns = after.txns - before.txns
    const syncs = after.syncs - before.syncs
    const times = this.#cluster
      .takeCommits()
      .map(({ ms }) => ms)
      .sort((a, b) => a - b)
    const at = (share: number): string => (times[Math.floor((times.length - 1) * share)] ?? 0).toFixed(1)
    const syncMs = syncs === 0 ? 0 : ((after.syncSeconds - before.syncSeconds) / syncs) * 1000
    const cpu = [after.cpuSeconds - before.cpuSeconds, after.brokersCpuSeconds - before.brokersCpuSeconds]
    return [
      `${txns} (${(txns / seconds).toFixed(0)})`,
      `${after.puts - before.puts}`,
      `${at(0.5)} / ${at(0.99)} / ${at(1)}`,
      syncMs.toFixed(1),
      `${(after.databaseBytes / MILLION).toFixed(1)} MB`,
      cpu.map((one) => one.toFixed(1)).join(', '),
    ]
  }

  async #read(): Promise<Reading> {
    const { user, system } = process.cpuUsage()
    return { ...(await this.#cluster.server.load()), brokersCpuSeconds: (user + system) / MILLION }
  }
}
