/**
 * Bounds the work on a batch that its size does not predict. Each frame, block, record and header has a fixed cost, so
 * a small batch of many tiny pieces can take a thousand times longer than an ordinary one. A broker gives such a batch
 * to a worker thread.
 *
 * Steps are counted rather than timed, so that a simulation is deterministic.
 */

/** The approximate time of a step. */
export const STEP_MS = 0.000_05
/** The steps that one batch may take on a broker's event loop: about 4 ms. */
export const BATCH_STEPS_MAX = 80_000

/**
 * The steps that each kind of piece costs, apart from its bytes. A record without headers and with short varints costs
 * none.
 */
export const STEPS = {
  record: 2,
  header: 1,
  lz4Block: 15,
  snappyChunk: 50,
  zstdFrame: 100,
  /** A frame whose window needs a new context. */
  zstdLargeFrame: 6_000,
  /** A raw block, a run-length block, or a skippable frame. */
  zstdPlainBlock: 4,
  /** It may bring its own entropy tables. */
  zstdCompressedBlock: 100,
} as const

/** It is thrown for each batch that is passed on, so it is allocated once. */
const OUT_OF_STEPS = new Error('The batch needs more steps than its budget allows')

export function isOutOfSteps(error: unknown): boolean {
  return error === OUT_OF_STEPS
}

export class StepBudget {
  spent = 0
  readonly #max: number

  constructor(max = BATCH_STEPS_MAX) {
    this.#max = max
  }

  /** Called before the work. Throws an error for which `isOutOfSteps` is true if the budget does not cover it. */
  spend(steps: number): void {
    this.require(steps)
    this.spent += steps
  }

  /** Like `spend`, for work that takes this many steps only in the worst case. Charges nothing. */
  require(steps: number): void {
    if (this.spent + steps > this.#max) throw OUT_OF_STEPS
  }
}
