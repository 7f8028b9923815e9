import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClientEvent, END, History } from './histories.ts'

/** A record is written as PARTITION@OFFSET=VALUE. */
function historyOf(name: 'producer_send_success' | 'record_data', events: readonly (string | ClientEvent)[]): History {
  const history = new History()
  for (const event of events) {
    const [partition, offset, value] = typeof event === 'string' ? event.split(/[@=]/) : []
    const record = { name, partition: Number(partition), offset: Number(offset), value: value! }
    history.add(typeof event === 'string' ? record : event)
  }
  return history
}

const WRITTEN = ['0@0=1', '1@0=2', '0@1=3', '1@1=10']

function problemsOf(read: readonly (string | ClientEvent)[], { isCopy = false } = {}): string[] {
  return historyOf('record_data', read).problemsBeside(historyOf('producer_send_success', WRITTEN), { isCopy })
}

function commit(success: boolean): ClientEvent {
  return { name: 'offsets_committed', success, offsets: [{ partition: 0, offset: 1 }] }
}

function acknowledgement(success: boolean): ClientEvent {
  return { name: 'offsets_acknowledged', success, partitions: [{ partition: 0, offsets: [0] }] }
}

test('a consumer may get an uncommitted record again, and the last value is not counted', () => {
  const read = [...WRITTEN, commit(false), acknowledgement(false), '0@0=1', commit(true), '0@1=3', `0@2=${END}`]
  assert.deepEqual(problemsOf(read), [])
  const { count, endedPartitions } = historyOf('record_data', read)
  assert.deepEqual([count, [...endedPartitions]], [4, [0]])
})

test('a record that comes again after its commit or acknowledgement is a problem', () => {
  for (const event of [commit(true), acknowledgement(true)])
    assert.deepEqual(problemsOf([...WRITTEN, event, '1@0=2', '0@0=1']), ['0@0 was delivered again after its commit'])
})

test('lost records are found, also those of a whole partition', () => {
  assert.deepEqual(problemsOf(['0@1=3']), [
    'partition 0, lost: 1 at offset 0',
    'partition 1, lost: 2 at offset 0, 10 at offset 1',
  ])
})

test('only a copy may have other offsets', () => {
  const read = ['0@0=1', '0@1=3', '1@0=2', '1@5=10']
  assert.deepEqual(problemsOf(read, { isCopy: true }), [])
  assert.deepEqual(problemsOf(read), [
    'partition 1, lost: 10 at offset 1',
    'partition 1, never acknowledged: 10 at offset 5',
  ])
})

test('a copy may neither repeat nor reorder records', () => {
  assert.deepEqual(problemsOf(['0@0=1', '0@1=3', '0@2=3', '1@0=10', '1@1=2'], { isCopy: true }), [
    'partition 0, repeated or reordered: 3',
    'partition 1, repeated or reordered: 2',
  ])
})

test('an offset with two values and a failed send are problems', () => {
  const written = historyOf('producer_send_success', [
    '0@0=1',
    { name: 'producer_send_error', value: '2', message: 'Timeout' },
  ])
  assert.deepEqual(historyOf('record_data', ['0@0=7', '0@0=1']).problemsBeside(written, { isCopy: false }), [
    '2 failed: Timeout',
    '0@0 was both 7 and 1',
  ])
})
