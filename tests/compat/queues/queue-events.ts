/** The output lines of a share consumer process: see consumer-process.ts. All times are wall-clock times in ms. */

export interface QueuePlace {
  readonly partition: number
  readonly offset: number
}

export type Decision = 'accept' | 'release' | 'reject'

export type QueueEvent =
  /** The consumer holds the record until `untilMs`, or until it acknowledges it. `id` identifies this delivery. */
  | {
      readonly got: QueuePlace
      readonly id: string
      readonly by: string
      readonly count: number
      readonly atMs: number
      readonly untilMs: number | null
    }
  | { readonly said: string; readonly decision: Decision; readonly atMs: number }
  /** The acknowledgements of these deliveries were stored. Without this line, the outcome is unknown. */
  | { readonly stored: readonly string[]; readonly atMs: number }
  /**
   * At some time since `sinceMs`, the consumer may have lost its records: a connection closed, or a broker responded
   * too late.
   */
  | { readonly cut: string; readonly sinceMs: number; readonly atMs: number }
  /** A human-readable note. */
  | { readonly note: string }

/** The arguments of a consumer process, passed as JSON. */
export interface ConsumerProcessOptions {
  readonly bootstrap: string
  readonly group: string
  readonly topic: string
  readonly names: readonly string[]
  readonly lockMs: number
  readonly seed: string
}
