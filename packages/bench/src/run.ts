/**
 * Measures a row. Each round runs every contender once, and the order is reversed each time, so that a temporary
 * slowdown of the machine affects all of them equally. A contender that fails leaves the row, and the others continue.
 */
import type { Contender, Entry, Round, Row } from './row.ts'
import { sampleText } from './tables.ts'
import { warmUp } from './warm-up.ts'

export interface RunOptions {
  readonly rounds: number
  readonly warmUpRoundsMax: number
  readonly progress: (line: string) => void
  /** Called after each sample or failure. */
  readonly save: (entries: readonly Entry[]) => void
  /** Aborts the row, which then rejects with the signal's reason. */
  readonly signal: AbortSignal
}

export async function measureRow(row: Row, options: RunOptions): Promise<Entry[]> {
  const { progress, save, signal, warmUpRoundsMax } = options
  await using stack = new AsyncDisposableStack()
  const entries = row.contenders.map(({ name }): Entry => ({ name, samples: [], isWarm: false, failure: null }))
  const rounds = new Map<Entry, Round>()
  const attempt = async (entry: Entry, step: () => Promise<unknown>): Promise<void> => {
    try {
      await step()
    } catch (error) {
      signal.throwIfAborted()
      rounds.delete(entry)
      entry.failure = error instanceof Error ? error.message : String(error)
      progress(`${row.name}, ${entry.name} failed: ${entry.failure}`)
    }
  }
  const logged =
    (entry: Entry, round: Round, label: string): Round =>
    async (purpose) => {
      signal.throwIfAborted()
      const sample = await round(purpose)
      progress(`${row.name}, ${entry.name}, ${label}: ${sampleText(sample)}`)
      return sample
    }
  const open = async (entry: Entry, contender: Contender): Promise<void> => {
    const round = await contender.open(stack)
    rounds.set(entry, round)
    const warmed = await warmUp(logged(entry, round, 'warm-up'), { until: row.warmUp, roundsMax: warmUpRoundsMax })
    entry.isWarm = warmed.isWarm
  }
  for (const [index, entry] of entries.entries()) await attempt(entry, () => open(entry, row.contenders[index]!))
  for (let number = 1; number <= Math.min(options.rounds, row.roundsMax ?? options.rounds); number++) {
    for (const [entry, round] of number % 2 === 1 ? [...rounds] : [...rounds].toReversed()) {
      await attempt(entry, async () => entry.samples.push(await logged(entry, round, `round ${number}`)('sample')))
      save(entries)
    }
  }
  save(entries)
  return entries
}
