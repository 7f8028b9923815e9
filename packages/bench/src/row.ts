/**
 * The benchmark's types. A row is one workload with its metrics, and runs against each contestant in turn. A group contains related rows.
 */
import type { BenchPorts, ContestantName, Durability, LiveBroker, StartOptions } from './contestants/contestant.ts'
import type { Generator, Generators } from './generators.ts'
import type { LatencyPoint } from './latency-histogram.ts'
import type { LoopDelay } from './loop-delay.ts'

/** The project's target for a metric, on the machine that the README names. */
export type Target = { readonly atLeast: number } | { readonly atMost: number }

export interface Figure {
  /** The outcome uses the same name. Its last word is the unit, which decides whether more or less is better. */
  readonly name: string
  readonly target?: Target
  /** Overrides the row's value. Null if the metric is informational. */
  readonly required?: number | null
}

export interface Row {
  /** Without the durability, which reports add. */
  readonly name: string
  /** In the order of the table. */
  readonly figures: readonly Figure[]
  /** Null if the row writes nothing, or leaves each contestant its default. */
  readonly durability: Durability | null
  /** The required factor by which Ottla beats every other contestant in each metric. Default: 1. */
  readonly required?: number
  /** Partitions of the topic that is created for the row and deleted after it. Default: no topic. */
  readonly partitions?: number
  readonly needs?: Generator
  /** The contestants that can run the row. Default: all. */
  readonly contestants?: readonly ContestantName[]
  /** Whether the row is part of a quick run. */
  readonly quick: boolean
  /** Limits the repetitions of a slow row. */
  readonly repeatMax?: number
  /** Preparations that are not measured. */
  prepare?(run: RowRun): Promise<void>
  /** The reason why the row cannot run on this machine, besides a missing generator; null if it can. */
  obstacle?(surroundings: Surroundings): string | null
  run(run: RowRun): Promise<Outcome>
}

export interface Group {
  readonly name: string
  readonly rows: readonly Row[]
  /** Whether the bench starts a broker for the rows. Otherwise they start their own. */
  readonly hasBroker: boolean
  /** Whether the rows run only if `--only` names them. */
  readonly isByName?: true
}

/** What a row knows before it runs. */
export interface Surroundings {
  readonly ports: BenchPorts
  readonly generators: Generators
  readonly quick: boolean
  /** For frames and the brokers' data. Removed at the end of the bench. */
  readonly directory: string
  /** Whether the results are discarded. */
  readonly isWarmUp?: true
}

/** What a running row can use. */
export interface RowRun extends Surroundings {
  /** The contestant that is measured. The pid is 0 in groups without a broker. */
  readonly contestant: { readonly name: ContestantName; readonly pid: number }
  /** Empty if there is no broker. */
  readonly bootstrap: string
  readonly topic: string
  /** Reports an intermediate result of a long row. */
  readonly progress: (line: string) => void
  /** Starts another, cold process of the contestant, on a data directory of this name. The row has to end it. */
  startBroker(name: string, options?: Pick<StartOptions, 'keepsData'>): Promise<LiveBroker>
}

export interface Outcome {
  /** Values by metric name. */
  readonly figures: Readonly<Record<string, number>>
  /** The number of messages that the broker handled during the row, for its CPU time per message. 0 if not applicable. */
  readonly messages: number
  /** The total size of these messages' values. 0 if not applicable. */
  readonly bytes: number
  /** The generator's CPU time for a million messages; null if it uses busy waiting, or if there is none. */
  readonly loadCpuPerMillion: number | null
  /** For rows of latencies. */
  readonly latencies?: readonly LatencyPoint[]
}

/** One repetition of a row against one contestant. */
export interface Sample {
  readonly contestant: ContestantName
  readonly repetition: number
  readonly figures: Readonly<Record<string, number>>
  readonly latencies: readonly LatencyPoint[] | null
  readonly brokerCpuPerMillion: number | null
  readonly brokerCpuPerGigabyte: number | null
  readonly loadCpuPerMillion: number | null
  /** Resident memory of the broker after the row. */
  readonly residentBytes: number | null
  /** Delays of the event loop during the row; null if the broker does not report them. */
  readonly loopDelay: LoopDelay | null
}

export interface Failure {
  readonly contestant: ContestantName
  readonly repetition: number
  readonly reason: string
}

export interface RowResult {
  readonly row: Row
  readonly samples: Sample[]
  /** The reasons of failed repetitions. */
  readonly failures: Failure[]
  /** The reason why the row was not run; null if it was. */
  readonly skipped: string | null
}
