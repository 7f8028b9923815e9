/** Tables of cases for how records are divided into calls, and for the offsets that no commit may pass. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import type { ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import { partitionKey } from '../group/membership.ts'
import { Bulks } from './bulks.ts'

const LIMITS = { recordsMax: 3, bytesMax: 10, waitMs: 100 }

interface Place {
  readonly topic?: string
  readonly partition?: number
  readonly topicId?: string
  readonly offset?: number
}

/** A string is a record's value. */
function batchOf(contents: Iterable<string | Partial<ConsumerRecord>>, place: Place = {}): FetchedBatch {
  const { topic = 't', partition = 0, topicId = 'new', offset = 0 } = place
  const records = Array.from(contents, (content, index) => ({
    topic,
    partition,
    offset: offset + index,
    timestampMs: 0,
    key: null,
    value: null,
    headers: [],
    ...(typeof content === 'string' ? { value: Buffer.from(content) } : content),
  }))
  return { topic, partition, topicId, records: () => records } as unknown as FetchedBatch
}

/** The batches arrive 10 ms apart. */
function bulksOf(batches: readonly FetchedBatch[]): Bulks {
  const bulks = new Bulks(LIMITS)
  for (const [index, batch] of batches.entries()) bulks.add(batch, 10 * index)
  return bulks
}

/** Finishes all bulks. Returns the values of each, and the time at which an incomplete one is due. */
function callsOf(bulks: Bulks): string[] {
  const calls: string[] = []
  for (let bulk = bulks.first; bulk !== undefined; bulk = bulks.first) {
    assert.ok(bulk.chunks.every(({ records }) => records.length > 0))
    const values = bulk.records().map(({ value }) => `${value ?? '-'}`)
    calls.push(bulk.isSealed ? `${values}` : `${values} at ${bulk.dueMs}`)
    bulks.finish(bulk)
  }
  return calls
}

const keysOf = (...partitions: number[]) =>
  new Set(partitions.map((partition) => partitionKey({ topic: 't', partition })))
const HEADERS = [
  { key: 'abc', value: Buffer.alloc(2) },
  { key: 'd', value: null },
]

const DIVISIONS: [name: string, batches: Iterable<string | Partial<ConsumerRecord>>[], calls: string[]][] = [
  ['a batch that compaction has emptied makes no call', [''], []],
  ['the oldest record sets the time', ['', 'a', 'b'], ['a,b at 110']],
  ['recordsMax completes a call', ['ab', 'c'], ['a,b,c']],
  ['a batch is split, and its rest waits from its arrival', ['ab', 'cdefg'], ['a,b,c', 'd,e,f', 'g at 110']],
  ['one byte below bytesMax, a call waits', [['aaaa', 'bbbbb']], ['aaaa,bbbbb at 100']],
  ['bytesMax completes a call', [['aaaaa', 'bbbbb']], ['aaaaa,bbbbb']],
  ['a record that exceeds bytesMax begins the next call', [['aaaaa'], ['bbbbbb']], ['aaaaa', 'bbbbbb at 110']],
  ['a record above bytesMax has its own call', [['a', 'bbbbbbbbbbb', 'c']], ['a', 'bbbbbbbbbbb', 'c at 100']],
  ['keys and headers count', [[{ key: Buffer.alloc(3), headers: HEADERS }, 'a']], ['-,a']],
  ['tombstones count as records', [[{}, {}, {}, {}]], ['-,-,-', '- at 100']],
]

for (const [name, batches, calls] of DIVISIONS)
  test(name, () => assert.deepEqual(callsOf(bulksOf(batches.map((one) => batchOf(one)))), calls))

const FIRST_OFFSETS: [name: string, held: Place[], topicId: string | undefined, first: number][] = [
  ['nothing is held', [], 'new', Infinity],
  ['other partitions and topics do not count', [{ partition: 1 }, { topic: 'u' }, { offset: 7 }], 'new', 7],
  ['the oldest batch counts', [{ offset: 4 }, { offset: 6 }, { offset: 8 }], 'new', 4],
  ['a later batch counts after a truncation', [{ offset: 8 }, { offset: 10 }, { offset: 3 }], 'new', 3],
  ['a deleted topic does not count', [{ topicId: 'old' }, { offset: 5 }], 'new', 5],
  ['a batch without a topic id counts', [{ topicId: ZERO_UUID, offset: 2 }, { offset: 5 }], 'new', 2],
  ['without a topic id, every batch counts', [{ topicId: 'old', offset: 2 }, { offset: 5 }], undefined, 2],
]

for (const [name, held, topicId, first] of FIRST_OFFSETS) {
  test(`the first offset: ${name}`, () => {
    const firstOffsetOf = bulksOf(held.map((place) => batchOf('ab', place))).firstOffsets()
    assert.equal(firstOffsetOf({ topic: 't', partition: 0, ...(topicId && { topicId }) }), first)
  })
}

const halveTwice = (bulks: Bulks): void => {
  bulks.finish(bulks.halve()[0]!)
  bulks.halve()
}
const finishLate = (bulks: Bulks): void => {
  const running = bulks.first!
  bulks.drop(keysOf(0, 1))
  bulks.finish(running)
}

const CHANGES: [name: string, change: (bulks: Bulks) => unknown, calls: string[]][] = [
  ['a revocation keeps the other partitions', (bulks) => bulks.drop(keysOf(1)), ['a,b', 'f', 'g at 130']],
  ['a call whose records are gone finishes no others', finishLate, ['g at 130']],
  ['halves keep the order', (bulks) => bulks.halve(), ['a', 'b,c', 'd,e,f', 'g at 130']],
  ['a half can end with a batch', halveTwice, ['b', 'c', 'd,e,f', 'g at 130']],
]

for (const [name, change, calls] of CHANGES) {
  test(name, () => {
    const bulks = bulksOf(
      ['ab', 'cde', 'f', 'g'].map((one, index) => batchOf(one, { partition: [0, 1, 0, 2][index]! })),
    )
    change(bulks)
    assert.deepEqual(callsOf(bulks), calls)
  })
}

test('the bulks are full when a complete one waits behind the first', () => {
  assert.deepEqual(
    ['abc', 'abcde', 'abcdef'].map((values) => bulksOf([batchOf(values)]).isFull),
    [false, false, true],
  )
})
