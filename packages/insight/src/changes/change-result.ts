/** The options and the result of a change that has several parts, such as partitions or ACLs. */

export interface ChangeOptions {
  /** Stops waiting. The brokers may still execute what they have received. */
  readonly signal?: AbortSignal
}

export interface Failure<Part> {
  readonly part: Part
  readonly error: Error
  /** Set by a deletion of records if an attempt has had an unknown outcome. */
  readonly mayBeDone?: boolean
}

/**
 * Each part is in exactly one of the lists. A part with an unknown outcome has failed. The change has succeeded only if
 * none has failed.
 */
export interface ChangeResult<Part> {
  readonly done: readonly Part[]
  readonly failed: readonly Failure<Part>[]
}

/** Thrown if the cluster is no longer in the state for which a plan was made. */
export class StalePlanError extends Error {
  override readonly name = 'StalePlanError'
}

export function resultOf<Part>(outcomes: readonly { part: Part; error: Error | null }[]): ChangeResult<Part> {
  return {
    done: outcomes.filter(({ error }) => error === null).map(({ part }) => part),
    failed: outcomes.flatMap(({ part, error }) => (error === null ? [] : [{ part, error }])),
  }
}

export function errorsOf({ failed }: Pick<ChangeResult<unknown>, 'failed'>): Error[] {
  return failed.map(({ error }) => error)
}
