/** Merges the entries of all brokers into one summary for each client. */
import { errorName, type ResponseOf } from '@ottla/protocol'
import type { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import type { ClientActivity, ClientError, ClientSummary, ClientTopic, ClientTotals } from '../views.ts'

export interface DatedEntry {
  readonly entry: ResponseOf<typeof DescribeClients>['entries'][number]
  readonly nodeId: number
  /** The time from which the ages in the entry count back. */
  readonly nowMs: number
}

const KINDS = ['write', 'read', 'share-read'] as const

/**
 * Omits a client that has only committed offsets, as a tool does. With `topic`, also omits a client whose errors concern
 * no topic.
 */
export function mergeClients(entries: readonly DatedEntry[], topic: string | undefined): ClientSummary[] {
  const clients = groupsOf(entries, ({ entry }) => [
    entry.principal,
    entry.clientId,
    entry.address,
    entry.softwareName,
    entry.softwareVersion,
  ])
  const isListed = ({ entry }: DatedEntry): boolean =>
    entry.kind !== 'group' && (topic === undefined || entry.topic !== '')
  return clients
    .filter((own) => own.some(isListed))
    .map(summaryOf)
    .sort(
      (a, b) => compare(a.principal, b.principal) || compare(a.clientId, b.clientId) || compare(a.address, b.address),
    )
}

function summaryOf(entries: readonly DatedEntry[]): ClientSummary {
  const { principal, clientId, address, softwareName: name, softwareVersion: version } = entries[0]!.entry
  // Each entry of a broker repeats that broker's totals of the client.
  const ofBrokers = [...new Map(entries.map((one) => [one.nodeId, one])).values()]
  const closures = ofBrokers.flatMap(({ entry, nowMs }) =>
    entry.idleCloseAgeMs < 0 ? [] : nowMs - entry.idleCloseAgeMs,
  )
  return {
    principal,
    clientId,
    address,
    library: name === '' ? null : { name, version },
    connections: sum(ofBrokers, ({ entry }) => entry.connections),
    brokers: ofBrokers.map(({ nodeId }) => nodeId),
    lastSeenMs: totalOf(entries.map(trafficOf)).lastSeenMs,
    activities: activitiesOf(entries),
    errors: errorsOf(entries),
    throttling: throttlingOf(ofBrokers),
    ...(closures.length > 0 && { closedIdleMs: Math.max(...closures) }),
  }
}

function activitiesOf(entries: readonly DatedEntry[]): ClientActivity[] {
  const memberships = Map.groupBy(
    entries.filter(({ entry }) => entry.kind === 'group'),
    ({ entry }) => entry.topic,
  )
  const groupIdsOf = ({ entry: { kind, topic } }: DatedEntry): string[] =>
    kind === 'write' ? [] : [...new Set(memberships.get(topic)?.map(({ entry }) => entry.groupId))].sort()
  const moving = entries.filter(({ entry }) => KINDS.some((kind) => kind === entry.kind))
  const alike = groupsOf(moving, (one) => {
    const { kind, acks, isIdempotent, isTransactional } = one.entry
    return [kind, acks, isIdempotent, isTransactional, groupIdsOf(one)]
  })
  const activities = alike.map((own): ClientActivity => {
    const { kind, acks, isIdempotent, isTransactional } = own[0]!.entry
    const topics = groupsOf(own, ({ entry }) => [entry.topic]).map(topicOf)
    return {
      kind: kind as ClientActivity['kind'],
      acks: kind !== 'write' ? null : acks < 0 ? 'all' : acks === 0 ? '0' : '1',
      isIdempotent,
      isTransactional,
      groups: groupIdsOf(own[0]!),
      ...totalOf(topics),
      topics: topics.sort((a, b) => compare(a.name, b.name)),
    }
  })
  return activities.sort((a, b) => b.lastSeenMs - a.lastSeenMs)
}

function topicOf(entries: readonly DatedEntry[]): ClientTopic {
  const { topic: name, isReplicated } = entries[0]!.entry
  return { name, isReplicated, ...totalOf(entries.map(trafficOf)) }
}

function errorsOf(entries: readonly DatedEntry[]): ClientError[] {
  const errors = entries
    .filter(({ entry }) => entry.kind === 'error')
    .map(({ entry, nowMs }) => ({
      error: errorName(entry.lastErrorCode),
      api: entry.lastErrorApi,
      topic: entry.topic === '' ? null : entry.topic,
      atMs: nowMs - entry.lastAgeMs,
    }))
    .sort((a, b) => b.atMs - a.atMs)
  return groupsOf(errors, ({ topic }) => [topic]).map(([newest]) => newest!)
}

function throttlingOf(ofBrokers: readonly DatedEntry[]): ClientSummary['throttling'] {
  const [last] = ofBrokers
    .filter(({ entry }) => entry.throttleAgeMs >= 0)
    .map(({ entry, nowMs }) => ({ lastMs: nowMs - entry.throttleAgeMs, delayMs: entry.lastThrottleMs }))
    .sort((a, b) => b.lastMs - a.lastMs)
  return last === undefined ? null : { requests: sum(ofBrokers, ({ entry }) => entry.throttledRequests), ...last }
}

function trafficOf({ entry: { bytes, bytesPerSecond, firstAgeMs, lastAgeMs }, nowMs }: DatedEntry): ClientTotals {
  return { bytes, bytesPerSecond, firstSeenMs: nowMs - firstAgeMs, lastSeenMs: nowMs - lastAgeMs }
}

function totalOf(parts: readonly ClientTotals[]): ClientTotals {
  return {
    bytes: sum(parts, ({ bytes }) => bytes),
    bytesPerSecond: sum(parts, ({ bytesPerSecond }) => bytesPerSecond),
    firstSeenMs: parts.reduce((first, { firstSeenMs }) => Math.min(first, firstSeenMs), Number.POSITIVE_INFINITY),
    lastSeenMs: parts.reduce((last, { lastSeenMs }) => Math.max(last, lastSeenMs), Number.NEGATIVE_INFINITY),
  }
}

/** Groups the items whose keys are equal, in the order of their first occurrence. */
function groupsOf<T>(items: readonly T[], keyOf: (item: T) => readonly unknown[]): T[][] {
  return [...Map.groupBy(items, (item) => JSON.stringify(keyOf(item))).values()]
}

function sum<T>(items: readonly T[], measure: (item: T) => number): number {
  return items.reduce((total, item) => total + measure(item), 0)
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
