/**
 * Asks every registered broker which clients it remembers, and works out since when their answers are complete. A broker
 * that cannot be asked is named, so an empty list is never mistaken for "nobody".
 */
import type { Client } from '@ottla/client'
import { adminRequest, describeTopics, errorOf } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import type { ResponseOf } from '@ottla/protocol'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { learnAddresses } from '../cluster/cluster-state.ts'
import { withStoppedBrokers } from '../cluster/omissions.ts'
import type { ClientGap, ClientList } from '../views.ts'
import { type DatedEntry, mergeClients } from './merge-clients.ts'

/** The timeout of one page. It is longer than that of the health views, because a busy broker has the most to tell. */
const PAGE_MS_MAX = 5_000
/** Several times a broker's whole table. Only a flood of new clients gives more pages, and it is reported as evictions. */
const PAGES_MAX = 200

export interface ClientQuery {
  /** Lists only the clients of this topic. */
  readonly topic?: string | undefined
  readonly signal?: AbortSignal
}

type Page = ResponseOf<typeof DescribeClients>

interface BrokerAnswer {
  readonly entries: readonly DatedEntry[]
  readonly gaps: readonly ClientGap[]
  /** The time before which the broker keeps nothing. Null if it has not answered. */
  readonly keptSinceMs: number | null
  readonly errorCode: number
  readonly hasHiddenTopics: boolean
}

/**
 * Rejects with ProtocolError if the caller lacks Describe on the cluster or on `topic`, or if `topic` neither exists nor
 * has had clients.
 */
export async function listClients(client: Client, query: ClientQuery = {}): Promise<ClientList> {
  const { topic, signal } = query
  const bound = { timeoutMs: 2 * PAGE_MS_MAX, ...(signal && { signal }) }
  const { brokers } = await withStoppedBrokers(client, bound)
  const running = brokers.filter(({ isFenced }) => isFenced !== true)
  await learnAddresses(client, running)
  const answers = await Promise.all(
    brokers.map(async ({ nodeId, isFenced }) =>
      isFenced === true ? unanswered(nodeId, 'stopped') : await askBroker(client, nodeId, query),
    ),
  )
  signal?.throwIfAborted()
  const what = topic === undefined ? 'list the clients' : `list the clients of topic "${topic}"`
  const error = errorOf(what, answers.find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0)
  if (error !== null) throw error
  const gaps = distinctGaps(answers.flatMap((answer) => answer.gaps))
  const kept = answers.flatMap(({ keptSinceMs }) => keptSinceMs ?? [])
  const isComplete = kept.length > 0 && kept.length === answers.length
  const entries = answers.flatMap((answer) => answer.entries)
  const isReported = kept.length > 0 || !gaps.some(({ reason }) => reason === 'unsupported')
  const clients = mergeClients(entries, topic)
  // A mistyped name must not read as "nobody". A deleted topic may still have clients.
  if (isReported && topic !== undefined && clients.length === 0) {
    const [described] = await describeTopics(client, [topic], bound)
    if (described!.error !== null) throw described!.error
  }
  return {
    isReported,
    clients,
    completeSinceMs: isComplete ? Math.max(...kept, ...gaps.map(({ untilMs }) => untilMs!)) : null,
    gaps,
    hasHiddenTopics: answers.some(({ hasHiddenTopics }) => hasHiddenTopics),
  }
}

async function askBroker(client: Client, nodeId: number, { topic, signal }: ClientQuery): Promise<BrokerAnswer> {
  const entries: DatedEntry[] = []
  let hasHiddenTopics = false
  let cursor = 0
  try {
    for (let pages = 1; ; pages++) {
      const call = { api: DescribeClients, request: { topic: topic ?? null, cursor }, reads: true, nodeId }
      const page = await adminRequest(client, call, { timeoutMs: PAGE_MS_MAX, ...(signal && { signal }) })
      const nowMs = client.ports.clock.wallMs()
      for (const entry of page.entries) entries.push({ entry, nodeId, nowMs })
      hasHiddenTopics ||= page.hasHiddenTopics
      cursor = page.nextCursor
      if (cursor >= 0 && pages < PAGES_MAX) continue
      // The last page knows of a restart or an eviction during the listing.
      const gaps = gapsOf(page, { nodeId, nowMs })
      return { entries, gaps, keptSinceMs: nowMs - page.retentionMs, errorCode: page.errorCode, hasHiddenTopics }
    }
  } catch (error) {
    return unanswered(nodeId, error instanceof UnsupportedVersionError ? 'unsupported' : 'no-response')
  }
}

function unanswered(broker: number, reason: ClientGap['reason']): BrokerAnswer {
  const gaps = [{ broker, reason, untilMs: null }]
  return { entries: [], gaps, keptSinceMs: null, errorCode: 0, hasHiddenTopics: false }
}

function gapsOf(page: Page, { nodeId, nowMs }: Omit<DatedEntry, 'entry'>): ClientGap[] {
  const events = [
    { broker: nodeId, reason: 'started', ageMs: page.uptimeMs },
    { broker: nodeId, reason: 'evicted', ageMs: page.evictedAgeMs },
    { broker: page.removedBrokerId, reason: 'removed', ageMs: page.removedAgeMs },
  ] as const
  return events
    .filter(({ ageMs }) => ageMs >= 0 && ageMs < page.retentionMs)
    .map(({ broker, reason, ageMs }) => ({ broker, reason, untilMs: nowMs - ageMs }))
}

/** Every broker reports the same removal. */
function distinctGaps(gaps: readonly ClientGap[]): ClientGap[] {
  const reach = ({ untilMs }: ClientGap): number => untilMs ?? Number.MAX_SAFE_INTEGER
  const sorted = gaps.toSorted((a, b) => reach(b) - reach(a) || a.broker - b.broker)
  return Array.from(Map.groupBy(sorted, ({ broker, reason }) => `${broker} ${reason}`).values(), ([first]) => first!)
}
