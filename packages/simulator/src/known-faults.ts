/** Faults of logs, replication and transactions that the search finds, and that are not fixed yet. A fix removes its entry. */
import type { KnownFault } from './search/scenario.ts'

export const KNOWN_FAULTS: readonly KnownFault[] = []
