/**
 * The interface of a client in the comparison. Each adapter follows the client's own documentation, with default
 * settings.
 */

export type RaceCodec = 'none' | 'lz4'

export interface RaceTarget {
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  /** The id of an unused consumer group. */
  readonly group: string
  /** Returns the module of an installed package. */
  readonly load: (name: string) => unknown
}

export interface RacingClient {
  /**
   * Returns a function that sends records with these values, and resolves when all of them are acknowledged with
   * acks=all.
   */
  producer(target: RaceTarget, codec: RaceCodec): Promise<(values: readonly string[]) => Promise<unknown>>
  /** Joins a new group, and calls the function with the value of each record, from the beginning of the topic. */
  consume(target: RaceTarget, onValue: (value: Uint8Array | string | null) => void): Promise<unknown>
}
