/** The entry point for lookups of offsets that take more than one request. */
export { type ReadBatches, readerOf, startsOfLast } from './last-records.ts'
export { offsetsWherePossible } from './partition-offsets.ts'
