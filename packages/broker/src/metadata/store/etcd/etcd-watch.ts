/**
 * Turns the messages of one etcd watch into complete revisions in order. Owns no connection and no retry.
 *
 * Validity: the events of a revision come in one message or in its fragments, and revisions only rise. If a watch breaks this
 * rule (etcd has had such faults, after partitions and under load), it ends as if the history had been compacted, and
 * everything is read again.
 */
import { assert } from '@ottla/base/assert.ts'
import type { Change, WatchEvent } from '../metadata-store.ts'
import { EtcdError, GRPC_CODE, isAboutToken } from './etcd-errors.ts'
import { EVENT_DELETE, type WatchResponse } from './etcd-messages.ts'

type Event = WatchResponse['events'][number]

/** The events of one message with all its fragments: at most 1,000 revisions with at most 128 changes each. */
const FRAGMENTED_EVENTS_MAX = 128_000

export interface ReadWatchOptions {
  /** The last revision that the broker knows. */
  readonly after: number
  /** The document's key for a key of etcd; null for a key without a document. */
  readonly nameOf: (key: string) => string | null
  readonly endpoint: string
  /** Whether etcd still has the history after `after`. Called when the member has confirmed the watch. */
  readonly reachesBack: () => Promise<boolean>
}

export async function* readWatch(
  messages: AsyncIterable<WatchResponse>,
  { after, nameOf, endpoint, reachesBack }: ReadWatchOptions,
): AsyncIterable<WatchEvent> {
  let position = after
  let gathered: Event[] = []
  for await (const message of messages) {
    const isCompacted = message.compactRevision !== 0
    if (message.canceled && !isCompacted) throw cancelled(endpoint, message.cancelReason)
    if (isCompacted || (message.created && !(await reachesBack()))) {
      yield { type: 'compacted' }
      return
    }
    gathered = gathered.concat(message.events)
    assert(gathered.length <= FRAGMENTED_EVENTS_MAX, `A watch of etcd sent ${gathered.length} events at once`)
    if (message.fragment) continue
    for (const [revision, events] of byRevision(gathered)) {
      if (revision <= position) {
        yield { type: 'compacted' }
        return
      }
      yield { type: 'revision', revision, changes: events.flatMap((event) => changeOf(event, nameOf)) }
      position = revision
    }
    gathered = []
  }
}

/** Groups successive events of the same revision. */
function* byRevision(events: readonly Event[]): Generator<[revision: number, events: readonly Event[]]> {
  for (let start = 0; start < events.length; ) {
    const revision = revisionOf(events[start]!)
    let end = start + 1
    while (end < events.length && revisionOf(events[end]!) === revision) end++
    yield [revision, events.slice(start, end)]
    start = end
  }
}

function revisionOf(event: Event): number {
  return event.kv?.modRevision ?? 0
}

function changeOf({ type, kv }: Event, nameOf: (key: string) => string | null): Change[] {
  const key = kv === null ? null : nameOf(kv.key)
  if (kv === null || key === null) return []
  return [{ key, value: type === EVENT_DELETE ? null : kv.value, revision: kv.modRevision }]
}

function cancelled(endpoint: string, reason: string): EtcdError {
  const details = `the watch was ended: ${reason || 'no reason given'}`
  // etcd checks accounts when a watch begins, and reports an expired token in this way.
  const code =
    /permission denied/.test(reason) || isAboutToken(reason) ? GRPC_CODE.unauthenticated : GRPC_CODE.unavailable
  return new EtcdError(endpoint, { code, details })
}
