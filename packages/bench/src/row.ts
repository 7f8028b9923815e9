/** The types of the benchmark harness. A row is one workload, which several contenders run in alternating rounds. */

/**
 * The figures of one round, by metric. A metric's name ends with its unit. More is better for a rate (`…/s`), and less
 * for everything else.
 */
export type Sample = Readonly<Record<string, number>>

/**
 * The CPU time of a JVM's compiler threads, as a share of the process's. A broker without such threads lacks this
 * metric.
 */
export const COMPILERS = 'compilers %'
/** The CPU time of the load generator, as a multiple of the server's. */
export const GENERATOR = 'generator ÷ server'
/** The cores that the brokers and the clients use together. */
export const CORES = 'cores'
/** The 99th percentile of the time by which a generator with a steady rate sent its records too late. */
export const SENT_LATE = 'sent late p99 ms'

/** The names of the contenders that most rows have. */
export const OTTLA = 'Ottla'
export const RELEASE = 'last release'
export const KAFKA = 'Kafka'
export const NATS = 'NATS'
export const REDIS = 'Redis'

/** Runs one round. A long workload may be shorter in a round of the warm-up. */
export type Round = (purpose: Purpose) => Promise<Sample>

export type Purpose = 'warm-up' | 'sample'

export interface Contender {
  readonly name: string
  /** Names the shared brokers on which the contender runs, if any. */
  readonly layout?: string
  /** Builds or downloads what the contender needs. It is called before anything is measured. */
  install?(): Promise<unknown>
  /** Starts what the rounds share. The stack is disposed after the row. */
  open(stack: AsyncDisposableStack): Promise<Round>
}

/**
 * Which rounds are not counted: none, those until a JVM has compiled this workload, or also those until the CPU time is
 * flat.
 */
export type WarmUp = 'none' | 'compiled' | 'flat'

export interface Row {
  /** `GROUP: WORKLOAD`. Each group is one table of results.md. */
  readonly name: string
  /** The first is compared with each of the others. */
  readonly contenders: readonly Contender[]
  readonly warmUp: WarmUp
  /** The maximum number of rounds, for a slow workload. */
  readonly roundsMax?: number
  /** Whether the row is only a point of the picture of latency. */
  readonly isPoint?: boolean
  /** The metrics that results.md shows. A row without them runs only if `--only` selects it. */
  readonly shown?: readonly string[]
}

/** What one contender achieved in a row. */
export interface Entry {
  readonly name: string
  /** One sample for each round, in order. */
  readonly samples: Sample[]
  /** False if the warm-up reached its bound. */
  isWarm: boolean
  /** The error that ended the contender's rounds. */
  failure: string | null
}

/** Adds the metric `CORES` to a sample whose work is in bytes. */
export function withCores(sample: Sample): Sample {
  return { ...sample, [CORES]: ((sample['CPU s/GB']! * sample['MB/s']!) / 1000) * (1 + sample[GENERATOR]!) }
}

export function groupOf({ name }: Pick<Row, 'name'>): string {
  return name.slice(0, name.indexOf(':'))
}
