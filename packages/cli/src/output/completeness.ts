/** Says since when a list of what the brokers remember is complete, and why it is not for longer. */
import { printable } from '@ottla/base'
import type { ClientGap, Completeness } from '@ottla/insight/views'
import { ONLY_VISIBLE_TOPICS } from './omissions.ts'
import { spanText } from './output.ts'

interface Listing {
  readonly nowMs: number
  readonly of: 'clients' | 'events'
}

export function completenessOf({ completeSinceMs, gaps, hasHiddenTopics }: Completeness, listing: Listing): string[] {
  const since = (ms: number): string =>
    `${new Date(ms).toISOString().replace(/\.\d+/, '')} (${spanText(listing.nowMs - ms)} ago)`
  const subject = listing.of === 'clients' ? 'This list is' : 'These events are'
  // The brokers of a cluster often start together, and then share a line.
  const alike = Map.groupBy(gaps, (gap) => gapText(gap, { ...listing, brokers: '' }))
  return [
    completeSinceMs === null ? `${subject} incomplete.` : `${subject} complete since ${since(completeSinceMs)}.`,
    ...Array.from(alike.values(), (same) => {
      const ids = same.map(({ broker }) => broker).sort((a, b) => a - b)
      return gapText(same[0]!, { ...listing, brokers: `${ids.length === 1 ? 'Broker' : 'Brokers'} ${ids.join(', ')}` })
    }),
    ...(hasHiddenTopics ? [ONLY_VISIBLE_TOPICS] : []),
  ]
}

function gapText({ reason, untilMs }: ClientGap, { nowMs, of, brokers }: Listing & { brokers: string }): string {
  const ago = `${spanText(nowMs - (untilMs ?? nowMs))} ago`
  return {
    stopped: `${brokers} stopped, so the ${of} there are unknown.`,
    'no-response': `${brokers} did not answer, so the ${of} there are unknown.`,
    unsupported: `${brokers} must be upgraded to report ${of}, so the ${of} there are unknown.`,
    started: `${brokers} started ${ago}, so earlier ${of} there are unknown.`,
    evicted: `${brokers} had too many ${of}, and forgot some that were last seen ${ago} or earlier.`,
    removed: `${brokers} left the cluster ${ago}, so earlier ${of} there are unknown.`,
  }[reason]
}

export function linesOf(texts: readonly string[]): string {
  return texts.map((text) => `${printable(text)}\n`).join('')
}
