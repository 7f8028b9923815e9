/**
 * The types of the benchmark harness. A row is one workload with its metrics, and runs against each system under test in turn. A group
 * contains related rows.
 */

import type { Generator, Generators } from './generators.ts'
import type { LatencyPoint } from './latency-histogram.ts'
import type { LoopDelay } from './loop-delay.ts'
import type { BenchPorts, Durability, LiveBroker, StartOptions, SystemName } from './systems/system-under-test.ts'

/** The project's target for a metric, on the reference machine described in the README. */
export type Target = { readonly atLeast: number } | { readonly atMost: number }

export interface Metric {
  /**
   * The name of the metric, which is also its key in the outcome. Its last word is the unit, which determines whether higher or lower is
   * better.
   */
  readonly name: string
  readonly target?: Target
  /** Overrides the workload's required ratio. Null if the metric is informational. */
  readonly required?: number | null
}

export interface Row {
  /** The name of the workload, without the durability level, which reports append. */
  readonly name: string
  /** The metrics, in the order of the table. */
  readonly metrics: readonly Metric[]
  /** The durability level. Null if the workload writes nothing, or if each broker uses its default. */
  readonly durability: Durability | null
  /** The minimum factor by which Ottla must outperform every other broker in each metric. Default: 1. */
  readonly required?: number
  /** The partition count of the topic that is created for the workload and deleted afterwards. Default: no topic. */
  readonly partitions?: number
  readonly needs?: Generator
  /** The brokers that support the workload. Default: all. */
  readonly systems?: readonly SystemName[]
  /** Whether the workload is part of a quick run. */
  readonly quick: boolean
  /** The maximum number of repetitions, for slow workloads. */
  readonly repeatMax?: number
  /** Performs setup work that is not measured. */
  prepare?(run: RowRun): Promise<void>
  /** The reason why the workload cannot run on this machine, besides a missing generator; null if it can. */
  obstacle?(surroundings: Surroundings): string | null
  run(run: RowRun): Promise<Outcome>
}

export interface Group {
  readonly name: string
  readonly rows: readonly Row[]
  /** Whether the harness starts a broker for the group's workloads. Otherwise each workload starts its own. */
  readonly hasBroker: boolean
  /** Whether the workloads run only if they are selected with `--only`. */
  readonly isByName?: true
}

/** The context that is available to a workload before it runs. */
export interface Surroundings {
  readonly ports: BenchPorts
  readonly generators: Generators
  readonly quick: boolean
  /** The directory for request frames and the brokers' data. It is removed at the end of the benchmark. */
  readonly directory: string
  /** Whether this is a warm-up, whose results are discarded. */
  readonly isWarmUp?: true
}

/** The context that is available to a running workload. */
export interface RowRun extends Surroundings {
  /** The broker under test. The pid is 0 if the workload starts its own brokers. */
  readonly system: { readonly name: SystemName; readonly pid: number }
  /** The bootstrap address, or an empty string if there is no broker. */
  readonly bootstrap: string
  readonly topic: string
  /** Reports an intermediate result of a long workload. */
  readonly progress: (line: string) => void
  /** Starts an additional broker process without warm-up, in a data directory with the given name. The workload must stop it. */
  startBroker(name: string, options?: Pick<StartOptions, 'keepsData'>): Promise<LiveBroker>
}

export interface Outcome {
  /** Values by metric name. */
  readonly metrics: Readonly<Record<string, number>>
  /** The number of messages that the broker handled during the workload, used to compute its CPU time per message. 0 if not applicable. */
  readonly messages: number
  /** The total size of these messages' values. 0 if not applicable. */
  readonly bytes: number
  /** The generator's CPU time per million messages. Null if the generator uses busy waiting, or if the workload has no generator. */
  readonly loadCpuPerMillion: number | null
  /** The latency percentiles, for workloads that measure latency. */
  readonly latencies?: readonly LatencyPoint[]
}

/** One repetition of a workload against one broker. */
export interface Sample {
  readonly system: SystemName
  readonly repetition: number
  readonly metrics: Readonly<Record<string, number>>
  readonly latencies: readonly LatencyPoint[] | null
  readonly brokerCpuPerMillion: number | null
  readonly brokerCpuPerGigabyte: number | null
  readonly loadCpuPerMillion: number | null
  /** Resident memory of the broker after the workload. */
  readonly residentBytes: number | null
  /** The event loop delay during the workload; null if the broker does not report it. */
  readonly loopDelay: LoopDelay | null
}

export interface Failure {
  readonly system: SystemName
  readonly repetition: number
  readonly reason: string
}

export interface RowResult {
  readonly row: Row
  readonly samples: Sample[]
  /** The errors of the repetitions that failed. */
  readonly failures: Failure[]
  /** The reason why the workload was skipped, or null if it ran. */
  readonly skipped: string | null
}
