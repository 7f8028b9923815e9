import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from './fetched-batch.ts'
import { RecordIterator, type RecordSource } from './record-iterator.ts'

/**
 * Creates batches with these offsets, where -1 stands for a corrupt record, and tracks which batches have been
 * finished.
 */
function recordsOf(batches: readonly (readonly number[])[], waitsAt: readonly number[] = []) {
  const ended: number[] = []
  async function* sources(): AsyncGenerator<RecordSource, void, void> {
    for (const [index, offsets] of batches.entries()) {
      const left = [...offsets]
      const nextRecord = (): ConsumerRecord | null => {
        const offset = left.shift()
        if (offset === -1) throw new Error('damaged')
        return offset === undefined ? null : ({ offset } as ConsumerRecord)
      }
      try {
        yield { nextRecord }
      } finally {
        ended.push(index)
      }
    }
  }
  let turns = 0
  const turn = (): Promise<void> | null => (waitsAt.includes(turns++) ? Promise.resolve() : null)
  return { records: new RecordIterator(sources(), turn), ended }
}

test('yields the records of all batches in order, with or without event loop yields', async () => {
  for (const waitsAt of [[], [0], [1, 2, 3]]) {
    const { records, ended } = recordsOf([[1, 2], [], [3, 4, 5]], waitsAt)
    const offsets: number[] = []
    for await (const { offset } of records) offsets.push(offset)
    assert.deepEqual(offsets, [1, 2, 3, 4, 5])
    assert.deepEqual(ended, [0, 1, 2])
    assert.deepEqual(await records.next(), { value: undefined, done: true })
  }
})

test('concurrent calls receive records in call order', async () => {
  const { records } = recordsOf([[1, 2], [3], [4, 5]], [2])
  const steps = await Promise.all(Array.from({ length: 7 }, () => records.next()))
  assert.deepEqual(
    steps.map(({ value }) => value?.offset),
    [1, 2, 3, 4, 5, undefined, undefined],
  )
})

test('breaking out of the loop finishes the current batch, and an iterator closed before its first read never starts', async () => {
  const started = recordsOf([[1, 2], [3]])
  for await (const { offset } of started.records) if (offset === 1) break
  assert.deepEqual(started.ended, [0])
  const unused = recordsOf([[1]])
  assert.deepEqual(await unused.records.return(), { value: undefined, done: true })
  assert.deepEqual(await unused.records.next(), { value: undefined, done: true })
  assert.deepEqual(unused.ended, [])
})

test('throws an error once, after the preceding records, and then ends the iteration', async () => {
  for (const batches of [[[1, -1, 2]], [[1], [-1, 2]]]) {
    const { records, ended } = recordsOf(batches)
    assert.equal((await records.next()).value?.offset, 1)
    await assert.rejects(records.next(), /damaged/)
    assert.deepEqual(await records.next(), { value: undefined, done: true })
    assert.equal(ended.length, batches.length)
  }
})
