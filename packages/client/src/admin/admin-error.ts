/** The error of an admin change of which some items may have succeeded. */
import { listed, recognizeAcrossCopies } from '@ottla/base'
import { type Acl, ProtocolError, type QuotaEntity } from '@ottla/protocol'
import type { ConfigResource } from './configs.ts'

/** The outcome of one item of a change. It has the fields that identify an item of that change. */
export interface ItemOutcome {
  /** Null if the item was changed. */
  readonly error: ProtocolError | null
  /** A topic, a group or a member. */
  readonly name?: string
  readonly topic?: string
  readonly partition?: number
  readonly resource?: ConfigResource
  readonly acl?: Acl
  readonly entity?: QuotaEntity
}

/** A message names this many failures at most. */
const NAMED_FAILURES_MAX = 5

/**
 * At least one item of an admin change has failed. The others may have been changed. It is a ProtocolError, whose
 * `error` is that of the first failure.
 */
export class AdminError extends ProtocolError {
  /** The outcome of each item, including those that have succeeded. */
  readonly outcomes: readonly ItemOutcome[]

  constructor(failures: readonly [ProtocolError, ...ProtocolError[]], outcomes: readonly ItemOutcome[]) {
    const lines = failures.map(({ message }) => message)
    super(failures[0].error, listed(lines, { max: NAMED_FAILURES_MAX, separator: '\n' }))
    this.outcomes = outcomes
  }
}

recognizeAcrossCopies({ AdminError })
