import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { RejectedBatches, sequenceOf } from './rejected-batches.ts'

interface Batch {
  readonly sequence: number
  readonly producerId?: number
  readonly epoch?: number
}

/** A rejection, the arrival of a batch and whether it is blocked, or the milliseconds that pass. */
type Step = (Batch & { readonly error: ErrorName }) | (Batch & { readonly isBlocked: boolean }) | number

const rejected = (sequence: number, rest = {}): Step => ({ sequence, error: 'KAFKA_STORAGE_ERROR', ...rest })
const blocked = (sequence: number, rest = {}): Step => ({ sequence, isBlocked: true, ...rest })
const passes = (sequence: number, rest = {}): Step => ({ sequence, isBlocked: false, ...rest })
const NO_PRODUCER = { producerId: -1, epoch: -1 }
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
]

for (const [rule, ...steps] of CASES) {
  test(rule, () => {
    let nowMs = 700_000
    const batches = new RejectedBatches({ monotonicMs: () => nowMs })
    const producers = { remembersBatchesOf: (id: number) => id === KNOWN.producerId }
    const actual = steps.map((step) => {
      if (typeof step === 'number') {
        nowMs += step
        return step
      }
      const { sequence: baseSequence, producerId = 5, epoch: producerEpoch = 2 } = step
      const buffer = Buffer.concat([Buffer.alloc(3), testBatch({ producerId, producerEpoch, baseSequence })])
      if ('isBlocked' in step) return { ...step, isBlocked: batches.isOvertakenBy(buffer, 3, producers) }
      batches.add(sequenceOf(buffer, 3), step.error)
      return step
    })
    assert.deepEqual(actual, steps)
  })
}
