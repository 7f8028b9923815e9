/** Offline verification and dumps of log directories. */
export { type DumpedFields, type DumpedLine, type DumpedValue, dumpedFiles, dumpFile } from './dump.ts'
export { type Finding, verifyPath } from './verify.ts'
