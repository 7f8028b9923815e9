/**
 * An etcd watch on a single member, with a liveness check. Ends with an error if the watch stalls or is interrupted.
 * The store then opens a new watch, possibly on another member.
 */

import { assert } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { type Change, StoreUnavailable, type WatchEvent } from '../metadata-store.ts'
import type { EtcdChannel } from './etcd-channel.ts'
import { EtcdError, GRPC_CODE, isAboutToken } from './etcd-errors.ts'
import * as api from './etcd-messages.ts'
import { EVENT_DELETE, type WatchResponse } from './etcd-messages.ts'
import { REQUEST_MS_MAX, type Requests } from './etcd-requests.ts'
import type { Level } from './revisions.ts'

/** The grace period for events that are still in flight. */
const GRACE_MS = 200
/** A watch that has not delivered the probe write within this time is considered stalled. */
const STALL_MS_MAX = 2_000

/** The maximum number of events in one message, including all its fragments: 1,000 revisions with 128 changes each. */
const FRAGMENTED_EVENTS_MAX = 128_000

export interface GuardedWatchOptions {
  readonly channel: EtcdChannel
  readonly requests: Requests
  readonly timers: Timers
  /** The common prefix of the store's keys. */
  readonly root: string
  /** The first key, in byte order, after all keys that start with the root prefix. */
  readonly rootEnd: Buffer
  /** Maps an etcd key to its document key. Returns null for the store's internal keys. */
  readonly nameOf: (key: string) => string | null
  /** Reads etcd's latest revision, bypassing any cache. */
  readonly fetchRevision: (signal: AbortSignal) => Promise<number>
  /** Writes the probe key. Returns its revision, or null if the outcome is unknown. */
  readonly writeMark: () => Promise<number | null>
}

const RECHECK_MS = 5_000

/** Yields the revisions after `shown`, and advances `shown` as each one is delivered. Returns when `ended` aborts. */
export async function* guardedWatch(
  shown: Level,
  ended: AbortSignal,
  options: GuardedWatchOptions,
): AsyncIterable<WatchEvent> {
  const { channel, requests, timers, root, rootEnd, nameOf } = options
  const create = {
    key: root,
    rangeEnd: rootEnd,
    startRevision: shown.value + 1,
    progressNotify: true,
    fragment: true,
  }
  const opening = channel.stream(api.WATCH, { create }, { timeoutMs: REQUEST_MS_MAX, signal: ended })
  const { messages, endpoint, leave, signOut } = await requests.during(opening)
  if (ended.aborted) return messages.cancel()
  const stop = new AbortController()
  const signal = AbortSignal.any([ended, stop.signal])
  signal.addEventListener('abort', () => messages.cancel(), { once: true })
  const guarding = isStalled({
    timers,
    latestSeen: requests.latestSeen,
    shown,
    signal,
    recheckMs: RECHECK_MS,
    fetchRevision: () => options.fetchRevision(signal),
    mark: options.writeMark,
  })
  // If the liveness check itself fails, the watch is also cancelled. Reading from the watch then fails with an error.
  const guarded = guarding.then(
    (stalled) => stalled && stop.abort(),
    () => stop.abort(),
  )
  const retainsHistoryAfter = () => requests.retainsHistoryAfter(shown.value)
  try {
    for await (const event of readWatch(messages, { after: shown.value, nameOf, endpoint, retainsHistoryAfter })) {
      if (event.type === 'revision') {
        shown.raise(event.revision)
        requests.latestSeen.raise(event.revision)
        for (const { key, value, revision } of event.changes) {
          if (value !== null) requests.saw({ key: root + key, revision })
        }
      }
      yield event
    }
  } catch (error) {
    leave()
    if (!isRejected(error)) throw error
    signOut()
    // The token may have expired, which etcd before 3.5.6 reports as a missing permission. Reading the same keys renews
    // the token, or rejects if the permission really is missing.
    await requests.range({ key: root, rangeEnd: rootEnd, countOnly: true }, ended)
    throw new StoreUnavailable(error.message, { cause: error })
  } finally {
    stop.abort()
    await guarded
  }
}

function isRejected(error: unknown): error is EtcdError {
  return error instanceof EtcdError && error.isTokenRejected
}

interface WatchGuardOptions {
  readonly timers: Timers
  /** The latest revision seen in any response. */
  readonly latestSeen: Level
  /** The latest revision that the watch has delivered. */
  readonly shown: Level
  /** Reads etcd's latest revision, bypassing any cache. Advances `latestSeen`. */
  readonly fetchRevision: () => Promise<number>
  /** Writes the probe key. Returns its revision, or null if the outcome is unknown. */
  readonly mark: () => Promise<number | null>
  readonly signal: AbortSignal
  readonly recheckMs: number
}

/**
 * Detects a watch that no longer delivers events although its connection is open. This happens when a member is
 * partitioned, overloaded or faulty.
 *
 * The guard checks that the watch has reached the latest revision, both periodically and whenever a response reports a
 * newer revision. If other applications use the same etcd, that revision may contain no event for this watch. The store
 * then writes a probe key, which a working watch must deliver. If the probe is not delivered, the watch is cancelled,
 * and the store watches on another member.
 *
 * Resolves with true if the watch has stalled, and with false when the signal aborts. Rejects if etcd does not respond.
 */
async function isStalled(options: WatchGuardOptions): Promise<boolean> {
  const { latestSeen, shown, signal, recheckMs } = options
  while (!signal.aborted) {
    await latestSeen.until(shown.value + 1, { timeoutMs: recheckMs, signal })
    const known = Math.max(latestSeen.value, await options.fetchRevision())
    if (await shown.until(known, { timeoutMs: GRACE_MS, signal })) continue
    const marked = await options.mark()
    if (marked === null || (await shown.until(marked, { timeoutMs: STALL_MS_MAX, signal }))) continue
    return true
  }
  return false
}

type Event = WatchResponse['events'][number]

interface ReadWatchOptions {
  /** The last revision that the broker has seen. */
  readonly after: number
  /** Maps an etcd key to its document key. Returns null for a key that is not a document. */
  readonly nameOf: (key: string) => string | null
  readonly endpoint: string
  /** Whether etcd still has the history after `after`. Called when the member has confirmed the watch. */
  readonly retainsHistoryAfter: () => Promise<boolean>
}

/**
 * Turns the messages of one etcd watch into complete revisions, in order. Handles neither connections nor retries.
 *
 * Validity: the events of a revision arrive in one message or its fragments, and revisions only increase. If a watch
 * violates this rule (etcd has had such bugs, after partitions and under load), it ends as if the history had been
 * compacted, and everything is reloaded.
 */
export async function* readWatch(
  messages: AsyncIterable<WatchResponse>,
  { after, nameOf, endpoint, retainsHistoryAfter }: ReadWatchOptions,
): AsyncIterable<WatchEvent> {
  let position = after
  let gathered: Event[] = []
  for await (const message of messages) {
    const isCompacted = message.compactRevision !== 0
    if (message.canceled && !isCompacted) throw cancelled(endpoint, message.cancelReason)
    if (isCompacted || (message.created && !(await retainsHistoryAfter()))) {
      yield { type: 'compacted' }
      return
    }
    gathered = gathered.concat(message.events)
    assert(
      gathered.length <= FRAGMENTED_EVENTS_MAX,
      `An etcd watch sent too many events in one response: ${gathered.length}`,
    )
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
  for (let start = 0; start < events.length;) {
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
  const details = `the watch was cancelled: ${reason || 'no reason given'}`
  // etcd authenticates a watch when it is created, and reports an expired token by cancelling the watch.
  const code =
    /permission denied/.test(reason) || isAboutToken(reason) ? GRPC_CODE.unauthenticated : GRPC_CODE.unavailable
  return new EtcdError(endpoint, { code, details })
}
