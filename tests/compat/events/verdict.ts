/** Counts the harm in one cell of the table, and decides whether it is Ottla's fault. Pure. */
import { tallyOf } from '../../chaos/hosts/tally.ts'

/**
 * - `lost`: acknowledged records that the topic lacks, or records that a consumer or copier has skipped.
 * - `doubled`: further copies of a record, or deliveries after its commit.
 * - `reordered`: records that follow a later one in their partition.
 * - `failed`: records, commits or transactions for which the application got an error.
 * - `stuck`: runs in which the client had a fatal error, or did not work again after the event.
 */
export const HARMS = ['lost', 'doubled', 'reordered', 'failed', 'stuck'] as const
export type Harm = (typeof HARMS)[number]

/** The totals of some runs of a cell. */
export type Outcome = Readonly<Record<'runs' | 'acknowledged' | Harm, number>>

export const NOTHING: Outcome = { runs: 0, acknowledged: 0, lost: 0, doubled: 0, reordered: 0, failed: 0, stuck: 0 }

/** One run of a cell, with the distinct errors that the application saw. */
export interface Result {
  readonly outcome: Outcome
  readonly errors: ReadonlySet<string>
}

/** How a client can harm itself if an event meets it at the wrong moment. */
type Cause =
  // The client does not learn that a batch was rejected.
  | 'acks=0'
  // The leader changes before a follower has the batch.
  | 'acks=1'
  // A batch with an unknown outcome is sent again without idempotence, or else it fails.
  | 'resend'
  | 'no resend'
  // A later batch overtakes a rejected one.
  | 'overtaking'
  // The retries end before a partition is available again: within moments, or after many seconds.
  | 'few retries'
  | 'timeout'
  // A rebalance or a change of the coordinator meets a commit, or a transaction.
  | 'interrupted commit'
  | 'aborted transaction'
  // After a rebalance, the client reads the group's offsets without waiting for a transaction's markers (KIP-447).
  | 'unstable offsets'
  // kafkajs's concurrent sends have no order.
  | 'concurrency'
  // If one partition of a request is rejected, kafkajs sends all of them again, and gives their sequence numbers to
  // other records. It skips the brokers that have responded, even if they now lead its records.
  | 'partial retry'
  // After a failure, sarama begins a new epoch for the batches in flight.
  | 'new epoch'

/**
 * A race excuses nothing by itself. A few runs of one cell can miss it, so it says which other cells of the same event
 * are evidence too: those with the same cause for the same harm.
 */
export type Races = Readonly<Partial<Record<Harm, Cause>>>

/** What the same event did on another system: to this client, and to all clients. */
export interface Reference {
  readonly outcome: Outcome
  readonly row: readonly { readonly races: Races; readonly outcome: Outcome }[]
}

export interface Evidence {
  readonly races: Races
  /** A run with fewer acknowledged records has tested nothing. */
  readonly acknowledgedMin: number
  readonly references: readonly Reference[]
  /** If the event enables the demotion, which the references lack: the same event on the baseline. */
  readonly demotion?: Reference
  /** It excuses nothing. It only keeps a harm that it has corrected from coming back. */
  readonly lastRelease?: Reference
}

export interface Limits {
  /** The number of harmed runs that a stall of the machine no longer explains. */
  readonly harmedRunsToFail: number
  /** The same for a race that only some references show. */
  readonly racingRunsToFail: number
  /** The same for a loss with acks=1 that no reference shows. Its window is short, so a repeat can miss it. */
  readonly losingRunsToFail: number
  /** Accepts a harm that the last release has not shown, which may only be due to the speed of its machine. */
  readonly acceptsRelapses?: true
}

/** `idle` is a run with too few acknowledged records. */
type Fault = Harm | 'idle'

export type Verdict =
  | { readonly is: 'passed' }
  | { readonly is: 'undecided'; readonly isLastChance?: true }
  | { readonly is: 'failed'; readonly faults: readonly Fault[] }

/** A stall of the machine can make a client time out in any event, so a harmed cell is repeated. */
const UNHARMED_RUNS_TO_PASS = 2

/** A harm that occurs in every other run occurs this often in a row once in 64 tables. */
const PERSISTENT_RUNS_TO_FAIL = 6

/** A demotion must not cause these, although it did on 0.8.0. */
const SPARED_BY_DEMOTION = new Set<Cause | undefined>(['acks=1', 'aborted transaction'])

/** `partitions` has the keys of each partition, in the order of their offsets. */
export function harmInLog(acknowledged: readonly number[], partitions: readonly (readonly number[])[]): Outcome {
  const stored = new Set(partitions.flat())
  const reorderedIn = (keys: readonly number[]): number =>
    tallyOf({ stored: keys.map((number, offset) => ({ number, offset })), acked: [], delivered: [] }).reordered
  return {
    ...NOTHING,
    acknowledged: acknowledged.length,
    lost: acknowledged.filter((key) => !stored.has(key)).length,
    doubled: partitions.flat().length - stored.size,
    reordered: partitions.reduce((sum, keys) => sum + reorderedIn(keys), 0),
  }
}

export function sumOf(outcomes: readonly Outcome[]): Outcome {
  const sum = { ...NOTHING }
  for (const outcome of outcomes) for (const name of Object.keys(sum) as (keyof Outcome)[]) sum[name] += outcome[name]
  return sum
}

/**
 * Judges the runs of one cell so far. A harm is accepted only if the same event did it on every reference, and only up
 * to an amount.
 */
export function verdictOf(runs: readonly Outcome[], expectation: Evidence & Limits): Verdict {
  const { references, lastRelease, races } = expectation
  const { harmedRunsToFail, racingRunsToFail, losingRunsToFail, acceptsRelapses } = expectation
  const faultsOfRuns = runs.map((run) => faultsIn(run, expectation))
  const faults = [...new Set(faultsOfRuns.flat())]
  const harmed = faultsOfRuns.filter(({ length }) => length > 0).length
  const isUnseen = (harm: Harm): boolean => faults.includes(harm) && !references.some((one) => shows(one, harm, races))
  // No timing explains wrong data from a client that withstands even a crash, unless a reference shows that it does not.
  const guaranteed: readonly Harm[] = 'lost' in races ? [] : ['lost', 'doubled', 'reordered']
  const breaksGuarantee = guaranteed.some((harm) => !(harm in races) && isUnseen(harm))
  const isRacing = faults.every((fault) => fault !== 'idle' && references.some((one) => showsRace(one, fault, races)))
  const otherRunsToFail = isRacing ? racingRunsToFail : harmedRunsToFail
  const runsToFail = races.lost === 'acks=1' && isUnseen('lost') ? losingRunsToFail : otherRunsToFail
  if (breaksGuarantee || harmed >= runsToFail) return { is: 'failed', faults }
  const isInEachRun = (harm: Harm): boolean => runs.every((run) => run[harm] > 0)
  // The few runs of the last release can have missed a race, so only a harm in each run is a relapse.
  const isRelapse = (harm: Harm): boolean =>
    !acceptsRelapses && lastRelease !== undefined && !shows(lastRelease, harm, races) && isInEachRun(harm)
  // One run is either stuck or not, so only several runs have an amount.
  const isOftenStuck = isExcessive(sumOf(runs), 'stuck', expectation)
  const persistent = HARMS.filter((harm) => isRelapse(harm) || (harm === 'stuck' && isOftenStuck))
  if (persistent.length > 0 && runs.length >= PERSISTENT_RUNS_TO_FAIL) return { is: 'failed', faults: persistent }
  const needsMoreRuns = persistent.some(isInEachRun)
  if (!needsMoreRuns && runs.length - harmed >= (harmed === 0 ? 1 : UNHARMED_RUNS_TO_PASS)) return { is: 'passed' }
  return harmed === runsToFail - 1 ? { is: 'undecided', isLastChance: true } : { is: 'undecided' }
}

/** What the references do not excuse in one run. */
function faultsIn(run: Outcome, evidence: Evidence): Fault[] {
  const isExcused = (harm: Harm): boolean =>
    isAccepted(harm, evidence) && (harm === 'stuck' || !isExcessive(run, harm, evidence))
  const harms = HARMS.filter((harm) => run[harm] > 0 && !isExcused(harm))
  return run.acknowledged < evidence.acknowledgedMin ? [...harms, 'idle'] : harms
}

function isAccepted(harm: Harm, { references, demotion, races }: Evidence): boolean {
  if (references.every((one) => shows(one, harm, races))) return true
  // Whoever enables the demotion accepts the races of a leader change.
  return demotion !== undefined && !SPARED_BY_DEMOTION.has(races[harm]) && showsRace(demotion, harm, races)
}

function shows(reference: Reference, harm: Harm, races: Races): boolean {
  return reference.outcome[harm] > 0 || showsRace(reference, harm, races)
}

function showsRace({ row }: Reference, harm: Harm, races: Races): boolean {
  return harm in races && row.some((cell) => cell.races[harm] === races[harm] && cell.outcome[harm] > 0)
}

/**
 * Whether a harm spares less than half of what it spares on the best reference. Shares vary widely between runs, so a
 * closer bound would fail by chance. A harm that grows with the duration of the event, and so on a slow machine, is
 * compared with the worst reference.
 */
function isExcessive(outcome: Outcome, harm: Harm, { references, races }: Evidence): boolean {
  const growsWithTime = harm === 'failed' || harm === 'reordered' || races[harm] === 'acks=0'
  const shares = references.map((one) => shareOf(one.outcome, harm))
  const usual = growsWithTime ? Math.max(...shares) : Math.min(...shares)
  return shareOf(outcome, harm) > (1 + usual) / 2
}

function shareOf(outcome: Outcome, harm: Harm): number {
  const { runs, acknowledged, failed } = outcome
  if (outcome[harm] === 0) return 0
  if (harm === 'stuck') return outcome.stuck / runs
  return outcome[harm] / (harm === 'failed' ? acknowledged + failed : acknowledged)
}

/** For example, "2 lost, 1 doubled". Empty if there is no harm. */
export function harmText(outcome: Outcome): string {
  return HARMS.filter((harm) => outcome[harm] > 0)
    .map((harm) => (harm === 'stuck' ? harm : `${outcome[harm]} ${harm}`))
    .join(', ')
}
