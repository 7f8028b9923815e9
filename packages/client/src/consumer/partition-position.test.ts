import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { assignOffset, BatchBuilder, buildEndTransactionBatch, buildMirrorEndBatch } from '@ottla/protocol/records'
import { PartitionPosition } from './partition-position.ts'

const TOPIC_ID = 'abcdefghijklmnopqrstuA'
const EPOCH = 6
const MARKS = { highWatermark: 900, lastStableOffset: 800, logStartOffset: 3 }

function placed(bytes: Buffer, offset: number): Buffer {
  const batch = Buffer.from(bytes)
  assignOffset(batch, 0, offset, EPOCH)
  return batch
}

/** A batch of two records, which is transactional if it has a producer. */
function data(offset: number, producerId = -1, transactional = producerId >= 0): Buffer {
  const builder = new BatchBuilder()
  for (const value of ['a', 'b']) builder.append({ timestampMs: 1, key: null, value })
  return placed(builder.build({ producerId, producerEpoch: 0, baseSequence: 0, transactional }), offset)
}

function marker(offset: number, producerId: number, commit: boolean): Buffer {
  return placed(
    buildEndTransactionBatch({ commit, producerId, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }),
    offset,
  )
}

/** A control batch in a transaction, of a type that is neither commit nor abort. */
function unknownControl(offset: number, producerId: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: Buffer.of(0, 0, 0, 99), value: null })
  return placed(builder.build({ producerId, producerEpoch: 0, transactional: true, control: true }), offset)
}

function withByte(batch: Buffer, at: number, value: number): Buffer {
  return Buffer.from(batch).fill(value, at, at + 1)
}

const corrupt = (offset: number) => withByte(data(offset), 30, 0x55)
const positionAt = (offset: number, untilOffset = Infinity) =>
  new PartitionPosition({ topic: 't', partition: 2, offset, untilOffset })

interface Fetch {
  readonly log: readonly Buffer[]
  /** The producer id and the first offset of each aborted transaction. */
  readonly aborted?: readonly (readonly [number, number])[]
  readonly from?: number
  readonly until?: number
  readonly marksAborted?: boolean
  readonly showsControl?: boolean
}

/** Returns the delivered offsets, with a `!` if they are marked as aborted, and the next offset to fetch. */
function outcomeOf({ log, aborted, from = 10, until, ...shown }: Fetch): string {
  const position = positionAt(from, until)
  const abortedTransactions = aborted?.map(([producerId, firstOffset]) => ({ producerId, firstOffset })) ?? null
  const steps = position.take({ records: Buffer.concat(log), abortedTransactions, ...MARKS }, shown).take(10)
  const offsets = [...steps]
    .flat()
    .flatMap((batch) => batch.records().map(({ offset }) => `${offset}${batch.isAborted ? '!' : ''}`))
  return [...offsets, `next ${position.offset}`].join(' ')
}

const ABORTED = { log: [data(10, 7), marker(12, 7, false), data(13)], aborted: [[7, 10]] } as const
const MIRROR_END = placed(buildMirrorEndBatch({ topicId: TOPIC_ID, timestampMs: 1 }), 10)

const CASES: readonly (readonly [string, Fetch, string])[] = [
  ['records before the position are skipped', { log: [data(8), data(10), data(12)], from: 11 }, '11 12 13 next 14'],
  ['a batch before the position does not move it back', { log: [data(6)] }, 'next 10'],
  ['a gap that compaction has left is passed', { log: [data(20)] }, '20 21 next 22'],
  ['nothing is read from the end offset on', { log: [data(10), data(12)], until: 12 }, '10 11 next 12'],
  ['an incomplete batch is fetched again', { log: [data(10).subarray(0, 70)] }, 'next 10'],
  ['an aborted transaction and its marker are skipped', ABORTED, '13 14 next 15'],
  [
    'marksAborted delivers aborted records, but no markers',
    { ...ABORTED, marksAborted: true },
    '10! 11! 13 14 next 15',
  ],
  ['showsControl delivers markers, but no aborted records', { ...ABORTED, showsControl: true }, '12 13 14 next 15'],
  ['without a list, as for read_uncommitted, only markers are skipped', { log: ABORTED.log }, '10 11 13 14 next 15'],
  ['a control batch outside a transaction is skipped', { log: [MIRROR_END, data(11)] }, '11 12 next 13'],
  ['a transaction that began before the position is skipped', { ...ABORTED, aborted: [[7, 4]] }, '13 14 next 15'],
  ['a transaction may begin at the last offset of a batch', { ...ABORTED, aborted: [[7, 11]] }, '13 14 next 15'],
  [
    'the records of another producer are delivered',
    { log: [data(10, 7), data(12, 8)], aborted: [[7, 10]] },
    '12 13 next 14',
  ],
  ['a batch outside a transaction is never aborted', { log: [data(10, 7, false)], aborted: [[7, 4]] }, '10 11 next 12'],
  [
    'the transactions of a producer before and after its aborted one are delivered',
    { log: [data(10, 7), marker(12, 7, true), data(13, 7), marker(15, 7, false), data(16, 7)], aborted: [[7, 13]] },
    '10 11 16 17 next 18',
  ],
  [
    'the marker of another producer does not end a transaction',
    { log: [marker(10, 8, false), data(11, 7)], aborted: [[7, 4]] },
    'next 13',
  ],
  [
    'a commit marker does not end an aborted transaction',
    { log: [marker(10, 7, true), data(11, 7)], aborted: [[7, 4]] },
    'next 13',
  ],
  [
    'an unknown control record does not end an aborted transaction',
    { log: [unknownControl(10, 7), data(11, 7)], aborted: [[7, 4]] },
    'next 13',
  ],
  [
    'a marker before the position ends its transaction',
    { log: [marker(9, 7, false), data(10, 7)], aborted: [[7, 4]] },
    '10 11 next 12',
  ],
  [
    'the list may be in any order',
    {
      log: [data(10, 7), data(12, 8)],
      aborted: [
        [8, 12],
        [9, 30],
        [7, 10],
      ],
    },
    'next 14',
  ],
  ['the batches before a corrupt one are delivered first', { log: [data(10), corrupt(12), data(14)] }, '10 11 next 12'],
  ['a corrupt batch before the position is ignored', { log: [corrupt(8), data(10)] }, '10 11 next 12'],
  [
    'a corrupt batch after the end offset is ignored',
    { log: [marker(10, 7, true), corrupt(11)], until: 11 },
    'next 11',
  ],
]

for (const [rule, fetch, expected] of CASES) test(rule, () => assert.equal(outcomeOf(fetch), expected))

for (const [what, batch, message] of [
  ['an invalid checksum', corrupt(9), /offset 10 of "t-2": its checksum is invalid/],
  ['format 0', withByte(data(10), 16, 0), /message format 0/],
  ['format 1', withByte(data(10), 16, 1), /message format 1/],
  ['an unknown format', withByte(data(10), 16, 3), /not a v2 record batch/],
] as const) {
  test(`a batch with ${what} at the position is not skipped`, () => {
    assert.throws(() => outcomeOf({ log: [batch, data(12)] }), {
      name: 'CorruptBatchError',
      blame: 'environment',
      message,
    })
  })
}

test('a step has 256 batches, and a corrupt batch fails the response only if no step has delivered any', () => {
  const steps = (batchAt: (offset: number) => Buffer) => {
    const records = Buffer.concat([...Array.from({ length: 256 }, (_, i) => batchAt(10 + 2 * i)), corrupt(522)])
    return [
      ...positionAt(10)
        .take({ records, abortedTransactions: null, ...MARKS })
        .take(10),
    ].map(({ length }) => length)
  }
  assert.deepEqual(steps(data), [256, 0])
  assert.throws(() => steps((offset) => marker(offset, 7, true)), { name: 'CorruptBatchError' })
})

const take = (position: PartitionPosition, records: Buffer | null) =>
  [...position.take({ records, abortedTransactions: null, ...MARKS }).take(10)].flat()

/**
 * Each change applies to a position that has fetched offsets 10 and 11. The outcome is the fields that differ
 * afterwards.
 */
const CHANGES: readonly (readonly [string, (position: PartitionPosition) => unknown, object])[] = [
  ['a response without records changes no offset', (position) => take(position, null), { responseCount: 2 }],
  [
    'a seek forgets the epoch, and invalidates requests in flight',
    (position) => position.moveTo(4),
    { offset: 4, lastEpoch: -1, moves: 1 },
  ],
  [
    'a dropped batch is fetched again',
    (position) => position.fetchAgain(take(position, data(12))[0]!),
    { responseCount: 2 },
  ],
  [
    'a recreated topic has no epochs',
    (position) => position.resetForNewTopic(TOPIC_ID, 0),
    { topicId: TOPIC_ID, offset: 0, lastEpoch: -1 },
  ],
  [
    'a confirmation counts as a response',
    (position) => position.confirm({ topicId: TOPIC_ID, leaderEpoch: 9 }),
    { topicId: TOPIC_ID, leaderEpoch: 9, responseCount: 2 },
  ],
]

const FRESH = {
  topic: 't',
  partition: 2,
  topicId: ZERO_UUID,
  offset: 10,
  untilOffset: Infinity,
  lastEpoch: -1,
  leaderEpoch: -1,
  highWatermark: -1,
  lastStableOffset: -1,
  logStartOffset: -1,
  responseCount: 0,
  respondedMs: Number.NEGATIVE_INFINITY,
  moves: 0,
  notBeforeMs: 0,
  failures: 0,
  failingSinceMs: 0,
  isFetching: false,
  isPaused: false,
  isRemoved: false,
  onOutOfRange: null,
}

for (const [rule, change, expected] of CHANGES) {
  test(rule, () => {
    const position = positionAt(10)
    assert.deepEqual({ ...position }, FRESH)
    assert.equal(take(position, data(10))[0]!.position, position)
    change(position)
    assert.deepEqual(
      { ...position },
      { ...FRESH, ...MARKS, offset: 12, lastEpoch: EPOCH, responseCount: 1, ...expected },
    )
  })
}

test('a topic is another one only if both ids are known and differ', () => {
  const [position, ids] = [positionAt(10), [ZERO_UUID, TOPIC_ID, 'other']]
  assert.deepEqual(
    ids.filter((id) => position.isOtherTopic(id)),
    [],
  )
  position.confirm({ topicId: TOPIC_ID, leaderEpoch: 9 })
  assert.deepEqual(
    ids.filter((id) => position.isOtherTopic(id)),
    ['other'],
  )
})

test('a preferred replica applies until it expires, or until the consumer returns to the leader', () => {
  const position = positionAt(10)
  position.readFrom(3, 5_000)
  assert.deepEqual([position.nearest(4_999), position.nearest(5_000)], [3, null])
  assert.deepEqual([position.readFromLeader(), position.readFromLeader(), position.nearest(4_999)], [true, false, null])
})
