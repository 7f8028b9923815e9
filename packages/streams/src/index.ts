/** The module `ottla/streams`: stateful stream processing. */
export type { Queryable } from './topology.ts'
