/** The lines that a process with consumers of a share group writes: see consumer-process.ts. All times are in wall ms. */

export interface QueuePlace {
  readonly partition: number
  readonly offset: number
}

export type Decision = 'accept' | 'release' | 'reject'

export type QueueWord =
  /** The consumer has the record for itself until `untilMs`, or until it says something about it. `id` names this delivery. */
  | {
      readonly got: QueuePlace
      readonly id: string
      readonly by: string
      readonly count: number
      readonly atMs: number
      readonly untilMs: number | null
    }
  | { readonly said: string; readonly decision: Decision; readonly atMs: number }
  /** What the consumer has said of these deliveries counts. Without this word the outcome is unknown. */
  | { readonly stored: readonly string[]; readonly atMs: number }
  /** At some time since `sinceMs` the consumer may have lost its records: a connection has ended, or a broker has answered too late. */
  | { readonly cut: string; readonly sinceMs: number; readonly atMs: number }
  /** For the eyes of a person. */
  | { readonly note: string }

/** What such a process is started with, as JSON. */
export interface ConsumerProcessOptions {
  readonly bootstrap: string
  readonly group: string
  readonly topic: string
  readonly names: readonly string[]
  readonly lockMs: number
  readonly seed: string
}
