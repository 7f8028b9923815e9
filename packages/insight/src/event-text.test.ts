import assert from 'node:assert/strict'
import { test } from 'node:test'
import { adviceOf, blockedText, eventText, ENGLISH_EVENTS as language } from './event-text.ts'
import type { RecentEvent } from './views.ts'

const span = (ms: number): string => `${ms} ms`
const client = (clientId: string) => ({ clientId, address: 'h' })
const place = { topic: 't', partition: 0, fromOffset: 10, toOffset: 50 }
const USUAL: RecentEvent = {
  cause: 'member-joined',
  count: 1,
  firstMs: 0,
  lastMs: 0,
  isSummary: false,
  principal: null,
  clients: [client('a')],
  hasMoreClients: false,
  other: null,
  instanceId: null,
  reason: null,
  error: null,
  timeoutMs: null,
  partitions: [],
  partitionCount: 0,
  offsets: 0,
}
const held = { partitions: [place], partitionCount: 4, timeoutMs: 6 }
const topic = { partitions: [{ topic: 't', partition: null, fromOffset: null, toOffset: null }], partitionCount: 1 }
const two = { clients: [client('a'), client('')] }

const CASES: [event: Partial<RecentEvent>, text: string][] = [
  [{ principal: 'User:ANONYMOUS', reason: 'why' }, 'a (h) joined. Reason: "why"'],
  [{ ...two, hasMoreClients: true }, 'a (h), "" (h) and others joined.'],
  [{ cause: 'member-left', ...held }, 'a (h) left.'],
  [{ cause: 'session-expired', ...held }, 'a (h) was removed: no heartbeat for 6 ms. It held t:0, 3 more.'],
  [{ cause: 'session-expired', timeoutMs: 6 }, 'a (h) was removed: no heartbeat for 6 ms.'],
  [{ cause: 'session-expired', ...held, ...two }, 'a (h), "" (h) were removed: no heartbeat for 6 ms.'],
  [
    { cause: 'member-removed', principal: 'User:ops', other: client('tool') },
    'a (h) was removed by tool (User:ops, h).',
  ],
  [
    { cause: 'member-replaced', other: client('b'), instanceId: 'pod' },
    'a (h) replaced b (h) as group.instance.id pod.',
  ],
  [
    { cause: 'member-returned', timeoutMs: 6 },
    'a (h) left and joined again without a restart, as after exceeding the poll interval of 6 ms.',
  ],
  [{ cause: 'subscription-changed', ...topic }, 'a (h) changed the subscription, adding or dropping t.'],
  [{ cause: 'subscription-changed' }, 'a (h) changed the subscription.'],
  [
    { cause: 'join-rejected', error: 'INVALID_REQUEST' },
    'a (h) could not join, because its request is invalid (INVALID_REQUEST).',
  ],
  [
    { cause: 'offsets-reset', principal: 'User:ops', ...held },
    'a (User:ops, h), which is not a member, reset t:0 from 10 to 50, 3 more.',
  ],
  [{ cause: 'offsets-reset', ...topic }, 'a (h), which is not a member, reset t.'],
  [
    { cause: 'commit-rejected', error: 'STALE_MEMBER_EPOCH' },
    'A commit of a (h) was rejected, because the group had rebalanced. Its records may be read again.',
  ],
  [{ cause: 'session-expired', timeoutMs: 90_000 }, 'a (h) was removed: no heartbeat for 90 s.'],
  [{ cause: 'offsets-deleted', partitionCount: 2 }, 'a (h) deleted the offsets of hidden topics.'],
  [{ cause: 'offsets-deleted', ...topic }, 'a (h) deleted the offsets of t.'],
  [
    { cause: 'transaction-timed-out', clients: [], timeoutMs: 6 },
    'A transaction of an unknown client was aborted, because it exceeded its timeout of 6 ms.',
  ],
  [{ cause: 'producer-replaced' }, 'a (h) took over this id, which fenced the previous producer.'],
  [{ cause: 'of-a-newer-broker' }, 'of-a-newer-broker: a (h).'],
  [{ isSummary: true }, "Earlier events of the kind member-joined. The brokers' logs have their details."],
]

test('an event reads as a sentence, with whichever details it has', () => {
  for (const [event, text] of CASES) assert.equal(eventText({ ...USUAL, ...event }, { language, span }), text)
  const events = ['member-returned', 'member-joined', 'rebalance-timed-out'].map((cause) => ({ ...USUAL, cause }))
  assert.equal(adviceOf(events, language).length, 1)
})

test('a transaction without a known id is named by its producer', () => {
  const blocked = {
    topic: 't',
    partition: 1,
    offset: 5,
    transactionalId: null,
    producerId: 7,
    startMs: 10,
    timeoutMs: null,
  }
  assert.match(blockedText(blocked, { nowMs: 30, span }), /t:1 .* offset 5: a transaction of producer 7 is open\.$/)
})
