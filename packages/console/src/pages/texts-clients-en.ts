/** The English texts of the lists of clients. */
import type { ClientGap } from '../api.ts'

type GapTexts = Record<ClientGap['reason'], (brokers: string, ago: string) => string>

export const englishClients = {
  title: 'Clients',
  filter: 'Filter, such as acks=1',
  user: 'User',
  libraryExplained:
    'The second line is the library, as the client names it. Some libraries, such as kafkajs, send no name.',
  does: 'Does',
  rate: 'Rate',
  lastSeen: 'Last seen',
  now: 'now',
  connections: (count: number) => `Open connections: ${count}`,
  comma: ', ',
  writes: 'writes',
  reads: 'reads',
  idempotent: 'idempotent',
  transactional: 'transactional',
  throttled: 'throttled',
  group: (names: string) => `group ${names}`,
  shareGroup: (names: string) => `share group ${names}`,
  gets: (error: string) => `gets ${error}`,
  more: (count: number) => `and ${count} more`,
  unsafe: 'Writes with acks=0 or acks=1 can be lost when a leader changes. Set acks=all.',
  unsafeAlone: "Writes with acks=0 or acks=1 can be lost when the broker's machine fails. Set acks=all.",
  onlyNewest: (shown: number, all: string) => `These are the ${shown} most recent of ${all} rows. Use the filter.`,
  notReported: 'This cluster does not report its clients. That needs the brokers of Ottla 1.1 or later.',
  noneSeen: 'No client was seen.',
  noneKnown: 'The brokers that answered know no client.',
  recentProducers: 'Recent producers:',
  noProducerSeen: 'No producer was seen.',
  noProducerKnown: 'The brokers that answered know no producer.',
  producersUnknown: 'Could not check who writes this topic.',
  completeSince: (time: string) => `This list is complete since ${time}.`,
  incomplete: 'This list is incomplete.',
  brokers: (ids: readonly number[]) => `${ids.length === 1 ? 'Broker' : 'Brokers'} ${ids.join(', ')}`,
  gaps: {
    stopped: (brokers) => `${brokers} stopped, so the clients there are unknown.`,
    'no-response': (brokers) => `${brokers} did not answer, so the clients there are unknown.`,
    unsupported: (brokers) => `${brokers} must be upgraded to report clients, so the clients there are unknown.`,
    started: (brokers, ago) => `${brokers} started ${ago}, so earlier clients there are unknown.`,
    evicted: (brokers, ago) =>
      `${brokers} had too many clients, and forgot some that were last seen ${ago} or earlier.`,
    removed: (brokers, ago) => `${brokers} left the cluster ${ago}, so earlier clients there are unknown.`,
  } as GapTexts,
}
