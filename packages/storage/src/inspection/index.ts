/** Offline verification and dumps of log directories. */

export { dumpedFiles, dumpFile } from './dump.ts'
export type { DumpedFields, DumpedLine, DumpedValue } from './dumped-line.ts'
export { logsIn, referencesIn } from './references.ts'
export { verifyPath } from './verify.ts'
export type { Finding } from './verify-segment.ts'
