/** The errors of tables and catalogs. Failures of an object store stay `ObjectStoreError`s. */

/**
 * - `unavailable`: the catalog did not respond, or other writers won every attempt to commit. A retry may succeed.
 * - `denied`: the catalog rejects the request until an operator changes credentials, permissions or an option.
 * - `unusable`: the table is damaged, was dropped or moved, belongs to something else, or uses a feature that Ottla
 *   cannot write.
 * - `rolled-back`: the table's current snapshot is not the one that its offsets describe.
 */
export type TableFailure = 'unavailable' | 'denied' | 'unusable' | 'rolled-back'

/**
 * Unless the failure is `unavailable`, the table cannot be written until an operator acts, and the message has the
 * remedy.
 */
export class TableError extends Error {
  override readonly name = 'TableError'
  readonly failure: TableFailure

  constructor(message: string, failure: TableFailure, options?: ErrorOptions) {
    super(message, options)
    this.failure = failure
  }
}
