/** Faults of logs, replication and transactions that the search finds, and that are not fixed yet. A fix removes its entry. */
import type { KnownFault } from './search/scenario.ts'

const LOSS = /^(not in sync|lost|torn|unread|hanging|diverged|damaged|deleted key)/

export const KNOWN_FAULTS: readonly KnownFault[] = [
  {
    name: 'unused-directory-removed',
    summary:
      'a broker that starts without an unused log directory leaves the ISR of all its partitions: none may have a leader',
    focus: 'journal',
    features: ['fault:log-dirs-change'],
    anomaly: /^no recovery: .* has no leader/,
  },
  {
    name: 'unclean-election-undeletes',
    summary: 'an unclean election prefers a replica with deleted records to an empty one that is up to date',
    focus: 'operations',
    features: ['deletion-before-unclean-election'],
    anomaly: /^deletion undone: after an unclean election/,
  },
  {
    name: 'unreadable-journal',
    summary: 'a journal that cannot be read at the start is taken for empty and deleted, with acknowledged records',
    focus: 'journal',
    features: ['fault:unreadable-journal'],
    anomaly: LOSS,
  },
  {
    name: 'corrupt-journal-leads',
    summary:
      'a replica that lost records to a corrupt journal stays eligible, and the other replicas truncate to its log',
    focus: 'journal',
    features: ['fault:flipped-journal-bit'],
    anomaly: LOSS,
  },
  {
    name: 'missing-journal-leads',
    summary: 'the same for a journal file that is gone',
    focus: 'journal',
    features: ['fault:lost-journal-file'],
    anomaly: LOSS,
  },
  {
    name: 'damaged-segment-leads',
    summary: 'the same for a segment that is corrupt or gone, with records above the last recovery checkpoint',
    focus: 'journal',
    features: ['fault:flipped-log-bit', 'fault:lost-log-file'],
    anomaly: LOSS,
  },
]
