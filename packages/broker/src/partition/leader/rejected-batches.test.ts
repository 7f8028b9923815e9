import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { RejectedBatches, sentBatchOf } from './rejected-batches.ts'

interface Batch {
  readonly sequence: number
  readonly producerId?: number
  readonly epoch?: number
  readonly count?: number
  /** The topic's id or name. The id of `t` is `T`, that of `u` is `U`, and so on. */
  readonly topic?: string
  readonly index?: number
  readonly connectionId?: number
}

/** A rejection, a batch with its outcome, a topic's deletion, a new `producer.id.expiration.ms`, or milliseconds. */
type Step =
  | (Batch & { readonly error: ErrorName })
  | (Batch & { readonly outcome: ErrorName })
  | { readonly deleted: string }
  | { readonly expirationMs: number }
  | number

const rejected = (sequence: number, rest = {}): Step => ({ sequence, error: 'KAFKA_STORAGE_ERROR', ...rest })
const blocked = (sequence: number, rest = {}): Step => ({ sequence, outcome: 'NOT_LEADER_OR_FOLLOWER', ...rest })
const passes = (sequence: number, rest = {}): Step => ({ sequence, outcome: 'NONE', ...rest })
const NO_PRODUCER = { producerId: -1, epoch: -1 }
const TOO_LARGE = { error: 'MESSAGE_TOO_LARGE', count: 2 }
const RECONNECTED = { connectionId: 2 }
/** The log has the batches of this producer. */
const KNOWN = { producerId: 9 }

const CASES: [rule: string, ...Step[]][] = [
  ['nothing is blocked without a rejection', passes(1)],
  ['later batches are blocked until the retry', rejected(0), blocked(1), blocked(2), passes(0), passes(1)],
  ['the earliest rejected batch counts', rejected(1), rejected(0), rejected(2), blocked(1), passes(0), passes(1)],
  ['an earlier batch ends the wait too', rejected(4), passes(3), passes(5)],
  ['another producer is not blocked', rejected(0), passes(3, { producerId: 6 }), blocked(1)],
  [
    'each producer waits for its own retry',
    rejected(0),
    rejected(3, { producerId: 0 }),
    blocked(1),
    passes(0),
    blocked(4, { producerId: 0 }),
  ],
  ['a producer with a newer epoch has abandoned its batch', rejected(0), passes(4, { epoch: 3 }), passes(1)],
  [
    'a rejection in a newer epoch replaces the older one',
    rejected(0),
    rejected(4, { epoch: 3 }),
    blocked(5, { epoch: 3 }),
  ],
  ['a rejection in an older epoch is ignored', rejected(4), rejected(0, { epoch: 1 }), blocked(5)],
  ['the sequence check of the log orders a producer that it knows', rejected(7, KNOWN), passes(8, KNOWN)],
  ['batches without a producer id are never blocked', rejected(-1, NO_PRODUCER), passes(-1, NO_PRODUCER)],
  ['a sequence without a producer id is ignored', rejected(0, NO_PRODUCER), passes(1, NO_PRODUCER)],
  ['a producer id without a sequence is ignored', rejected(-1), passes(0)],
  ['a leader change is transient', rejected(0, { error: 'NOT_LEADER_OR_FOLLOWER' }), blocked(1)],
  ['a small ISR is transient', rejected(0, { error: 'NOT_ENOUGH_REPLICAS' }), blocked(1)],
  ['invalid content is not retried, and blocks nothing', rejected(0, { error: 'INVALID_RECORD' }), passes(1)],
  ['a rejection expires after five minutes', rejected(0), 299_999, blocked(1), 1, passes(1)],
  ['a rejected retry restarts the five minutes', rejected(0), 1000, rejected(0), 299_999, blocked(1)],
  ['a rejected successor does not restart them', rejected(0), 1000, rejected(1), 299_000, passes(2)],
  ['an expired rejection gives way to a later batch', rejected(0), 300_000, rejected(4), blocked(5), passes(4)],
  [
    'a rejection blocks nothing once its retry can have expired from the log',
    { expirationMs: 60_000 },
    rejected(0),
    59_999,
    blocked(5),
    1,
    passes(6),
  ],
  ['such a rejection gives way to a later one', { expirationMs: 60_000 }, rejected(0), 60_000, rejected(5), blocked(6)],
  ['a corrupt batch is retried', rejected(0, { error: 'CORRUPT_MESSAGE' }), blocked(1)],
  ['a large batch may be split and retried', rejected(0, TOO_LARGE), blocked(2)],
  ['a large record is not retried', rejected(0, { error: 'MESSAGE_TOO_LARGE' }), passes(1)],
  ['other partitions are not blocked', rejected(0), passes(1, { index: 1 }), passes(1, { topic: 'u' }), blocked(1)],
  ['a rejection by topic id blocks too', rejected(0, { topic: 'T' }), blocked(1), passes(0), passes(1)],
  ['the earlier of the rejections by id and by name counts', rejected(1, { topic: 'T' }), rejected(0), blocked(1)],
  ['a stale batch does not end the wait of a newer epoch', rejected(0), passes(0, { epoch: 1 }), blocked(1)],
  [
    "a topic's deletion ends only its own rejections",
    rejected(0),
    rejected(0, { topic: 'u' }),
    { deleted: 't' },
    passes(5),
    blocked(5, { topic: 'u' }),
  ],
  [
    'a rejection outlives an earlier one of another producer',
    rejected(0, KNOWN),
    1000,
    rejected(0),
    299_999,
    blocked(1),
  ],
  ['a stall is no sign that a batch was abandoned', rejected(0), 60_000, blocked(1), 60_000, blocked(2), passes(0)],
  ['an abandoned batch gives way to a later rejection', rejected(0), rejected(1), rejected(1), blocked(2), passes(1)],
  ['a batch that is retried without its predecessor passes', rejected(0), blocked(1), blocked(2), passes(1), passes(2)],
  ['so does one that is retried on a new connection', rejected(0), blocked(1, RECONNECTED), passes(1, RECONNECTED)],
  ['a retry ends the wait for a rejection by topic id too', rejected(0, { topic: 'T' }), blocked(1), passes(1)],
  ['a retry waits for the batch before it', rejected(0), blocked(2), blocked(1), blocked(2), passes(1)],
  ['a rejected retry blocks its successors again', rejected(0), blocked(1), blocked(2), rejected(1), blocked(2)],
  ['the same holds across ids and names', rejected(0, { topic: 'T' }), blocked(2), rejected(1), blocked(2)],
  ['a batch that was stored slowly is no retry', rejected(0), rejected(1), rejected(3), blocked(2)],
  ['five successors are remembered', rejected(0), ...[1, 2, 3, 4, 5, 6].map((one) => blocked(one)), passes(2)],
  ['a sixth successor evicts the first', rejected(0), ...[1, 2, 3, 4, 5, 6, 1].map((one) => blocked(one))],
  ['a producer that abandons its successor too needs one retry', rejected(0), blocked(1), blocked(2), passes(2)],
  [
    'a retry behind its predecessor is still blocked',
    rejected(0),
    blocked(1),
    rejected(0),
    blocked(1),
    rejected(0),
    blocked(1),
  ],
  [
    'a copy on another connection is no retry',
    rejected(0),
    blocked(1, RECONNECTED),
    blocked(1),
    blocked(1, RECONNECTED),
  ],
]

for (const [rule, ...steps] of CASES) {
  test(rule, () => {
    let nowMs = 700_000
    let expirationMs = 86_400_000
    const batches = new RejectedBatches({ monotonicMs: () => nowMs }, { producerExpirationMs: () => expirationMs })
    const producers = { remembersBatchesOf: (id: number) => id === KNOWN.producerId }
    const actual = steps.map((step) => {
      if (typeof step === 'number') nowMs += step
      else if ('expirationMs' in step) expirationMs = step.expirationMs
      else if ('deleted' in step) batches.forgetTopics(new Set([step.deleted]))
      else {
        const { sequence: baseSequence, producerId = 5, epoch: producerEpoch = 2, topic = 't', index = 0 } = step
        const batch = testBatch({ producerId, producerEpoch, baseSequence, count: step.count ?? 1 })
        const buffer = Buffer.concat([Buffer.alloc(3), batch])
        const partition = { topicId: topic.toUpperCase(), topicName: topic, log: { producers } }
        const sent = sentBatchOf({ buffer, at: 3 }, { topic, index, connectionId: step.connectionId ?? 1 })
        const outcome = 'error' in step ? step.error : (batches.admit(sent, partition)?.error ?? 'NONE')
        if (outcome !== 'NONE') batches.add(sent, outcome)
        if ('outcome' in step) return { ...step, outcome }
      }
      return step
    })
    assert.deepEqual(actual, steps)
  })
}

test('neither fragments nor impossible topic names are remembered, and expired rejections free their memory', () => {
  let nowMs = 0
  const batches = new RejectedBatches({ monotonicMs: () => nowMs })
  const buffer = testBatch({ producerId: 5, producerEpoch: 0, baseSequence: 0 })
  const reject = (buffer: Buffer, topic: string) => {
    batches.add(sentBatchOf({ buffer, at: 0 }, { topic, index: 0, connectionId: 1 }), 'UNKNOWN_TOPIC_OR_PARTITION')
    return batches.limit.used
  }
  const used = [reject(buffer.subarray(0, 60), 't'), reject(buffer, 't'.repeat(250)), reject(buffer, 't'.repeat(249))]
  nowMs = 300_000
  assert.deepEqual([...used, batches.limit.used], [0, 0, 1, 0])
})

test('occasional rejections do not fill the limit', () => {
  let nowMs = 0
  const batches = new RejectedBatches({ monotonicMs: () => nowMs }, { entriesMax: 20 })
  for (let producerId = 0; producerId < 30; producerId++) {
    nowMs += 60_000
    batches.add(
      { topic: 't', index: 0, producerId, epoch: 0, sequence: 0, recordCount: 1, connectionId: 1 },
      'NOT_LEADER_OR_FOLLOWER',
    )
  }
  assert.deepEqual(batches.limit, { name: 'rejected_batches', used: 5, max: 20 })
})
