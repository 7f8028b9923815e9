/** SQL over topics, on DuckDB. */
export { PendingFile } from './files.ts'
export { splitStatements } from './query/sql-text.ts'
export type { QueryResult, ResultColumn } from './result.ts'
export type { RegistrySource } from './rows/schema-decoders.ts'
export { SqlSession } from './session.ts'
