/** The interface that each kind of simulated run implements for the fuzzer. */
import type { Trial } from './trial.ts'

export interface Scenario {
  /** The name of the scenario, as passed to `--focus`. */
  readonly name: string
  /** A one-line description, shown by `--list`. */
  readonly summary: string
  /** The default duration of fault injection, in simulated time. */
  readonly faultsMs: number
  /**
   * The probed states and events that the scenario is expected to cover. The fuzzer reports those that no run has
   * reached.
   */
  readonly expected: readonly string[]
  readonly knownFaults: readonly KnownFault[]
  /**
   * Resolves with the anomalies, each as `kind: details`. Shrinking preserves the kind of the first anomaly. The same
   * trial must produce the same transcript.
   */
  run(trial: Trial): Promise<readonly string[]>
}

/**
 * A known bug that is not fixed yet. The search disables the features that expose the bug, unless `--known` names the
 * bug.
 */
export interface KnownFault {
  readonly name: string
  /** The user-visible symptom. */
  readonly summary: string
  readonly features: readonly string[]
  /** The scenario that covers the fault's area, if several scenarios list the fault. */
  readonly focus?: string
  /** Matches the anomaly that the fault causes. */
  readonly anomaly: RegExp
}
