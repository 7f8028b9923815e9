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
  readonly references: readonly Reference[]
  /** If the event enables the demotion, which the references lack: the same event on the last release. */
  readonly demotion?: Reference
}

export interface Limits {
  /** The number of harmed runs that a stall of the machine no longer explains. */
  readonly harmedRunsToFail: number
  /** The same for a race that only some references show. */
  readonly racingRunsToFail: number
  /** The same for a loss with acks=1 that no reference shows. Its window is short, so a repeat can miss it. */
  readonly losingRunsToFail: number
}

export type Verdict =
  | { readonly is: 'passed' }
  | { readonly is: 'undecided'; readonly isLastChance?: true }
  | { readonly is: 'failed'; readonly harms: readonly Harm[] }

/** A stall of the machine can make a client time out in any event, so a harmed cell is repeated. */
const UNHARMED_RUNS_TO_PASS = 2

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

/** Judges the runs of one cell so far. A harm is accepted only if the same event did it on every reference. */
export function verdictOf(runs: readonly Outcome[], expectation: Evidence & Limits): Verdict {
  const { references, demotion, races, harmedRunsToFail, racingRunsToFail, losingRunsToFail } = expectation
  const showsRace = ({ row }: Reference, harm: Harm): boolean =>
    harm in races && row.some((cell) => cell.races[harm] === races[harm] && cell.outcome[harm] > 0)
  const shows = (reference: Reference, harm: Harm): boolean => reference.outcome[harm] > 0 || showsRace(reference, harm)
  // Whoever enables the demotion accepts the races of a leader change.
  const isPrice = (harm: Harm): boolean =>
    demotion !== undefined && !SPARED_BY_DEMOTION.has(races[harm]) && showsRace(demotion, harm)
  const isAccepted = (harm: Harm): boolean => references.every((one) => shows(one, harm)) || isPrice(harm)
  // No timing explains wrong data from a client that withstands even a crash, unless a reference shows that it does not.
  const guaranteed: readonly Harm[] = 'lost' in races ? [] : ['lost', 'doubled', 'reordered']
  const breaksGuarantee = (harm: Harm): boolean =>
    guaranteed.includes(harm) && !(harm in races) && !references.some((one) => shows(one, harm))
  const harms = HARMS.filter((harm) => runs.some((run) => run[harm] > 0) && !isAccepted(harm))
  const harmed = runs.filter((run) => harms.some((harm) => run[harm] > 0)).length
  const isRacing = harms.every((harm) => references.some((one) => showsRace(one, harm)))
  const isLosing = harms.includes('lost') && races.lost === 'acks=1' && !references.some((one) => shows(one, 'lost'))
  const otherRunsToFail = isRacing ? racingRunsToFail : harmedRunsToFail
  const runsToFail = isLosing ? losingRunsToFail : otherRunsToFail
  if (harms.some(breaksGuarantee) || harmed >= runsToFail) return { is: 'failed', harms }
  if (runs.length - harmed >= (harmed === 0 ? 1 : UNHARMED_RUNS_TO_PASS)) return { is: 'passed' }
  return harmed === runsToFail - 1 ? { is: 'undecided', isLastChance: true } : { is: 'undecided' }
}

/** For example, "2 lost, 1 doubled". Empty if there is no harm. */
export function harmText(outcome: Outcome): string {
  return HARMS.filter((harm) => outcome[harm] > 0)
    .map((harm) => (harm === 'stuck' ? harm : `${outcome[harm]} ${harm}`))
    .join(', ')
}
