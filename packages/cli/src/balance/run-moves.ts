/**
 * Runs the moves of a plan and displays their progress. If the run ends early, it reports the remaining moves and how
 * to continue.
 */
import { type BalancePlan, Execution, ExecutionError, type Snapshot } from '@ottla/balance'
import type { Client } from '@ottla/client'
import type { CommandContext } from '../context.ts'
import { CommandError, throwFirst } from '../exit-codes.ts'
import type { BalanceProgress } from './progress.ts'

export interface RunOptions {
  readonly client: Client
  /** The replication throttle, or null for no throttle. */
  readonly bytesPerSecond: number | null
  readonly isOfUser?: boolean
  readonly progress: BalanceProgress
  /** The command that resumes an interrupted run. */
  readonly again: string
}

/** Returns the number of completed moves, excluding those that were skipped because their topic had changed. */
export async function runMoves(
  { streams, signal }: CommandContext,
  work: { readonly snapshot: Snapshot; readonly plan: Pick<BalancePlan, 'moves'> },
  { client, bytesPerSecond, isOfUser = false, progress, again }: RunOptions,
): Promise<number> {
  progress.begin()
  const execution = new Execution(client, work, {
    signal,
    bytesPerSecond,
    isOfUser,
    onProgress: (moved) => progress.update(moved),
    onLeftoverThrottle: () => streams.writeError('Removed the throttle left by a previous run.\n'),
    onRetry: (error) => progress.reportRetry(error),
    onThrottleLeft: (brokers) => streams.writeError(leftText(brokers)),
  })
  try {
    const errors = await execution.run()
    progress.clear()
    throwFirst(
      errors.map(
        (error) =>
          new CommandError(`${error.message}\nTo complete the remaining moves, run: ${again}`, { cause: error }),
      ),
    )
  } catch (error) {
    progress.clear()
    const rest = restText(execution, { again, bytesPerSecond })
    if (rest !== null) streams.writeError(rest)
    throw error instanceof ExecutionError ? new CommandError(error.message, { cause: error }) : error
  }
  return execution.progress.moves
}

function leftText(brokers: readonly number[]): string {
  const settings = ['leader', 'follower'].map((role) => `--unset ${role}.replication.throttled.rate`).join(' ')
  const removals = brokers.map((id) => `  ottla broker alter ${id} ${settings}\n`).join('')
  return (
    `These brokers are not running, so their throttle rate is still configured: ${brokers.join(', ')}. The rate does not affect any replica.\n` +
    `The next ottla cluster balance --execute removes it. To remove it manually once they are running:\n${removals}`
  )
}

/** Returns instructions for continuing after a round has ended early; null if all moves are done. */
function restText(
  { progress: { movesDone, moves }, runningMoves, isThrottled }: Execution,
  { again, bytesPerSecond }: { readonly again: string; readonly bytesPerSecond: number | null },
): string | null {
  if (movesDone === moves) {
    return isThrottled ? `All moves are done, but their throttle is still set. To remove it: ${again}\n` : null
  }
  const done = `${movesDone} of ${moves} moves are done; ${runningMoves} are still in progress`
  if (!isThrottled) return `${done}, without a throttle. To finish: ${again}\n`
  const throttled = `${again} --throttle ${bytesPerSecond}`
  return `${done}, and their throttle is still set. To finish and remove the throttle at the end: ${throttled}\nTo finish without a throttle: ${again}\n`
}
