import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogTrace, partsOf } from './write-parts.ts'

const NONE: LogTrace = { appended: [], copied: [], syncBegan: [], synced: [], committed: [] }

/** Takes the times of the batches that end at the offsets 1, 2 and so on. Null leaves a batch to the next event. */
function trace(times: Partial<Record<keyof LogTrace, readonly (number | null)[]>>): LogTrace {
  const events = Object.entries(times).map(([step, list]) => [
    step,
    list.flatMap((atMs, index) => (atMs === null ? [] : [[index + 1, atMs]])),
  ])
  return { ...NONE, ...Object.fromEntries(events) }
}

test('each batch follows the follower whose fsync ended last, and the steps add up to a send', () => {
  const first = {
    'a-0': trace({ appended: [0, 2, 30], synced: [3, 7], committed: [null, 20] }),
    'a-1': trace({ copied: [104], syncBegan: [107], synced: [112] }),
    'alone-0': trace({ appended: [0], synced: [1], committed: [1] }),
  }
  const second = {
    'a-0': trace({ copied: [5, 5], syncBegan: [null, 6], synced: [null, 8] }),
    'a-1': trace({ appended: [100], synced: [113], committed: [114] }),
  }
  const third = {
    'a-0': trace({ copied: [1, 9], syncBegan: [2, 11], synced: [4, 16] }),
    'a-1': trace({ copied: [105], syncBegan: [105], synced: [106] }),
  }
  const brokers = [first, second, third].map((logs) => ({ fsyncCount: 2, logs }))
  const thirds = Object.entries(partsOf(brokers, { sendMs: 20 })).map(([step, mean]) => [step, Math.round(mean * 3)])
  assert.deepEqual(Object.fromEntries(thirds), {
    'a send, ms': 60,
    'until the slower follower appends, ms': 5 + 7 + 4,
    'until its fsync begins, ms': 1 + 2 + 3,
    'until it sees the end of the fsync, ms': 2 + 5 + 5,
    'until the leader commits, ms': 12 + 4 + 2,
    'request, response and client, ms': 0 + 2 + 6,
    "meanwhile: the leader's write and fsync, ms": 3 + 5 + 13,
    'fsyncs for a batch': 6,
  })
})

test('traces without a replicated batch are an error', () => {
  assert.throws(() => partsOf([{ fsyncCount: 0, logs: { 'a-0': NONE } }], { sendMs: 1 }), /no batch/)
})
