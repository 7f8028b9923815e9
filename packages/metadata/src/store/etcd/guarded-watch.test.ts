import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WatchEvent } from '../metadata-store.ts'
import { WATCH, type WatchResponse } from './etcd-messages.ts'
import { readWatch } from './guarded-watch.ts'

type Given = Partial<WatchResponse>

const event = (key: string, modRevision: number, value = 'v') => ({
  type: 0,
  kv: { key: `/p/${key}`, value, modRevision },
})
const removed = (key: string, modRevision: number) => ({ type: 1, kv: { key: `/p/${key}`, value: '', modRevision } })
const created: Given = { created: true }

async function* sent(messages: readonly Given[]): AsyncIterable<WatchResponse> {
  for (const message of messages) yield { ...WATCH.decode(Buffer.alloc(0)), ...message }
}

function read(messages: readonly Given[], reaches = true): Promise<WatchEvent[]> {
  const nameOf = (key: string) => (key.startsWith('/p/~') ? null : key.slice(3))
  const retainsHistoryAfter = async () => reaches
  return Array.fromAsync(readWatch(sent(messages), { after: 5, nameOf, endpoint: 'http://h:1', retainsHistoryAfter }))
}

test('splits a watch response into one event batch per revision', async () => {
  const messages = [created, { events: [event('a', 6), removed('b', 6), event('a', 8)] }, { events: [event('c', 9)] }]
  assert.deepEqual(await read(messages), [
    {
      type: 'revision',
      revision: 6,
      changes: [
        { key: 'a', value: 'v', revision: 6 },
        { key: 'b', value: null, revision: 6 },
      ],
    },
    { type: 'revision', revision: 8, changes: [{ key: 'a', value: 'v', revision: 8 }] },
    { type: 'revision', revision: 9, changes: [{ key: 'c', value: 'v', revision: 9 }] },
  ])
})

test('joins the fragments of a watch response before it delivers any event', async () => {
  const parts = [
    { fragment: true, events: [event('a', 6)] },
    { fragment: true, events: [event('b', 6)] },
  ]
  assert.deepEqual(await read([created, ...parts]), [])
  const events = await read([created, ...parts, { events: [event('c', 6)] }])
  assert.deepEqual(
    events.map((one) => one.type === 'revision' && one.changes.map(({ key }) => key)),
    [['a', 'b', 'c']],
  )
})

test('filters internal keys and progress notifications out of watch events', async () => {
  const events = await read([created, { header: { clusterId: 1n, revision: 50 } }, { events: [event('~mark', 7)] }])
  assert.deepEqual(events, [{ type: 'revision', revision: 7, changes: [] }])
})

const COMPACTED: readonly (readonly [what: string, messages: readonly Given[], reaches?: boolean])[] = [
  ['etcd reports compaction', [created, { canceled: true, compactRevision: 9 }]],
  ['etcd no longer retains the start revision', [created, { events: [event('a', 6)] }], false],
  ['a revision is delivered twice', [created, { events: [event('a', 5)] }]],
  [
    'the rest of a revision arrives in a later message',
    [created, { events: [event('a', 5)] }, { events: [event('b', 5)] }],
  ],
]

for (const [what, messages, reaches] of COMPACTED) {
  test(`a watch ends with a compacted event when ${what}`, async () => {
    assert.deepEqual(await read(messages, reaches), [{ type: 'compacted' }])
  })
}

test('a watch fails with etcd’s cancel reason if the reason is not compaction', async () => {
  await assert.rejects(read([created, { canceled: true, cancelReason: 'no leader' }]), /http:\/\/h:1: .*no leader/)
})
