/** A catalog names the current metadata of each table, and replaces it atomically. */
import type { Change, NewTable, TableMetadata } from '../format/metadata.ts'
import type { SweptTable } from './registered-copies.ts'

export interface TableVersion {
  readonly metadata: TableMetadata
  /** Differs between any two versions of a table. */
  readonly tag: string
}

/** Methods reject with TableError or ObjectStoreError. */
export interface Catalog {
  list(): Promise<string[]>
  /** The name of a table with its namespace, if the catalog has namespaces. */
  fullName(name: string): string
  /** Returns null if the table is missing. `known` may be returned if it is still current. */
  load(name: string, known?: TableVersion): Promise<TableVersion | null>
  /** Does nothing if the table exists. */
  create(name: string, table: NewTable): Promise<void>
  /**
   * Applies the change only if the table's branch `main` and its last sequence number, and whatever else the change
   * replaces, are those of `base`. Returns the new version. After null or a rejection, only a `load` shows whether the
   * change was applied.
   */
  commit(name: string, base: TableVersion, change: Change): Promise<TableVersion | null>
  /** Finishes what a commit does after its atomic step, in case its writer was killed there. */
  repair?(name: string): Promise<void>
  /**
   * The other tables of the namespace that have this UUID, and so share files with the table. `register_table` creates
   * them.
   */
  copiesOf?(table: SweptTable): Promise<TableMetadata[]>
  /** Where the table's metadata is, if that must also be its `location`. */
  locationOf?(name: string): string
}
