/** What a broker and the health monitor of its process exchange at a scrape. */

/** The part of the cluster whose health a broker reports. @internal */
export interface HealthScope {
  readonly brokerId: number
  /** The groups that it coordinates. */
  readonly groups: readonly string[]
  /**
   * Whether it reports the problems of the cluster. The controller does, and so does a broker without a session, which
   * may know none.
   */
  readonly hasCluster: boolean
}

/** @internal */
export interface JudgedHealth {
  /** Text to append to /metrics. */
  readonly metrics: string
  /** Lacks the groups whose judgement has failed. The broker estimates their lag by itself. */
  readonly groups: ReadonlyMap<string, JudgedLag>
}

/** @internal */
export interface JudgedLag {
  readonly lagSeconds: number | null
  /** The lag in records, by `PARTITION TOPIC`. */
  readonly lags: Readonly<Record<string, number>>
}
