/** Faults of logs, replication and transactions that the search finds, and that are not fixed yet. A fix removes its entry. */
import type { KnownFault } from './search/scenario.ts'

const LOSS = /^(not in sync|lost|torn|unread|hanging|diverged|damaged|deleted key)/

export const KNOWN_FAULTS: readonly KnownFault[] = [
  {
    name: 'unreadable-journal',
    summary: 'a journal that cannot be read at the start is taken for empty and deleted, with acknowledged records',
    focus: 'journal',
    features: ['fault:unreadable-journal'],
    anomaly: LOSS,
  },
]
