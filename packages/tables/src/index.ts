/** Topics as Iceberg tables. */

export { type Engine, latestViewOf } from './columns/latest-view.ts'
export type { ValueFormat } from './columns/record-decoder.ts'
export { parseStatedType, type StatedType } from './columns/stated-types.ts'
export { REJECTED_LAYOUT } from './columns/table-columns.ts'
export { TableError } from './format/table-error.ts'
export { endpointResponse, TABLE_METRICS } from './sync/sync-endpoint.ts'
export { type SyncStatus, syncStatusOf } from './sync/sync-status.ts'
export { type Selection, TableSync } from './sync/table-sync.ts'
export type { SyncProgress } from './sync/topic-sync.ts'
export { unreadWarningOf } from './sync/unread-tombstones.ts'
export { openTables, type TablesOptions } from './table/open-tables.ts'
export type { RollbackRemedy, TableStatus, Tables } from './table/topic-table.ts'
