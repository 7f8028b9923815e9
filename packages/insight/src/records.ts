/** The entry point for records: search, live view, decoding by schema, and masked fields. */
export { Schemas, type SchemasTime } from './formats/schemas.ts'
export { liveLines } from './records/live-view.ts'
export { type MaskRules, Masks } from './records/masks.ts'
export { NewestRecords } from './records/newest-records.ts'
export { patiently } from './records/patiently.ts'
export { type FilteredRecord, pathOf, RecordFilter } from './records/record-filter.ts'
export { RecordReader } from './records/record-reader.ts'
export { Search, type SearchOptions } from './records/search.ts'
export {
  cursorLengthMax,
  cursorOf,
  fromOf,
  planFrom,
  planOf,
  planOfCursor,
  type SearchPlan,
} from './records/search-ranges.ts'
export { BEFORE_STABLE, BEHIND_STABLE, type ReadRecord, stableOffsets, transactionOf } from './records/transactions.ts'
