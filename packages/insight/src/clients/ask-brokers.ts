/**
 * Asks every registered broker what it remembers, and works out since when their answers are complete. A broker that
 * cannot be asked is named, so an empty list is never mistaken for "nothing has happened".
 */
import type { Client } from '@ottla/client'
import { errorOf } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import type { ResponseOf } from '@ottla/protocol'
import type { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { learnAddresses } from '../cluster/cluster-state.ts'
import { withStoppedBrokers } from '../cluster/omissions.ts'
import type { ClientGap, Completeness } from '../views.ts'

/** The timeout of one response. It is longer than that of the health views, because a busy broker reports the most. */
export const PAGE_MS_MAX = 5_000

/** The fields that DescribeClients and DescribeEvents share. */
type Page = Omit<ResponseOf<typeof DescribeEvents>, 'events'>

export interface BrokerAnswer<Item> {
  readonly items: readonly Item[]
  /** The last response, which knows of a restart or an eviction during the listing. */
  readonly page: Page
  /** When it arrived. */
  readonly nowMs: number
}

export interface Question<Item> {
  /** For errors, such as `list the clients`. */
  readonly what: string
  readonly ask: (nodeId: number) => Promise<BrokerAnswer<Item>>
  readonly signal: AbortSignal | undefined
}

/** Rejects with ProtocolError if a broker has answered with an error. */
export async function askBrokers<Item>(
  client: Client,
  { what, ask, signal }: Question<Item>,
): Promise<Completeness & { readonly items: Item[] }> {
  const { brokers } = await withStoppedBrokers(client, { timeoutMs: 2 * PAGE_MS_MAX, ...(signal && { signal }) })
  const running = brokers.filter(({ isFenced }) => isFenced !== true)
  await learnAddresses(client, running)
  const outcomes = await Promise.all(
    brokers.map(
      async ({ nodeId: broker, isFenced }): Promise<ClientGap | (BrokerAnswer<Item> & { broker: number })> => {
        if (isFenced === true) return { broker, reason: 'stopped', untilMs: null }
        try {
          return { ...(await ask(broker)), broker }
        } catch (error) {
          return {
            broker,
            reason: error instanceof UnsupportedVersionError ? 'unsupported' : 'no-response',
            untilMs: null,
          }
        }
      },
    ),
  )
  signal?.throwIfAborted()
  const answers = outcomes.filter((one) => 'page' in one)
  const error = errorOf(what, answers.find(({ page }) => page.errorCode !== 0)?.page.errorCode ?? 0)
  if (error !== null) throw error
  const gaps = distinctGaps(outcomes.flatMap((one) => ('page' in one ? gapsOf(one) : [one])))
  const kept = answers.map(({ page, nowMs }) => nowMs - page.retentionMs)
  const isComplete = kept.length > 0 && kept.length === outcomes.length
  return {
    isReported: kept.length > 0 || !gaps.some(({ reason }) => reason === 'unsupported'),
    items: answers.flatMap(({ items }) => items),
    completeSinceMs: isComplete ? Math.max(...kept, ...gaps.map(({ untilMs }) => untilMs!)) : null,
    gaps,
    hasHiddenTopics: answers.some(({ page }) => page.hasHiddenTopics),
  }
}

function gapsOf({ page, broker, nowMs }: { page: Page; broker: number; nowMs: number }): ClientGap[] {
  const events = [
    { broker, reason: 'started', ageMs: page.uptimeMs },
    { broker, reason: 'evicted', ageMs: page.evictedAgeMs },
    { broker: page.removedBrokerId, reason: 'removed', ageMs: page.removedAgeMs },
  ] as const
  return events
    .filter(({ ageMs }) => ageMs >= 0 && ageMs < page.retentionMs)
    .map(({ ageMs, ...gap }) => ({ ...gap, untilMs: nowMs - ageMs }))
}

/** Every broker reports the same removal. */
function distinctGaps(gaps: readonly ClientGap[]): ClientGap[] {
  const reach = ({ untilMs }: ClientGap): number => untilMs ?? Number.MAX_SAFE_INTEGER
  const sorted = gaps.toSorted((a, b) => reach(b) - reach(a) || a.broker - b.broker)
  return Array.from(Map.groupBy(sorted, ({ broker, reason }) => `${broker} ${reason}`).values(), ([first]) => first!)
}
