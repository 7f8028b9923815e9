import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { AnyApi } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { batch, TIME_MS } from './batches.ts'
import { SymbolTable } from './id-symbols.ts'
import { normalised } from './normalise.ts'

const ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const OTHER_ID = 'AAAAAAAAAAAAAAAAAAAAAg'

function shown(api: AnyApi, reply: object): unknown {
  const symbols = new SymbolTable({ version: 1, prefix: 'o-3-x-v1-', places: [[':9092', ':<port>']] })
  symbols.learn(reply)
  return normalised(api, reply, symbols)
}

describe('normalization of values that may differ between brokers', () => {
  test('replaces topic ids with the symbolic names of their topics', () => {
    const reply = (topicId: string) => ({ topics: [{ name: 'o-3-x-v1-a', topicId, errorCode: 0 }] })
    assert.deepEqual(shown(Metadata, reply(ID)), shown(Metadata, reply(OTHER_ID)))
    assert.deepEqual(shown(Metadata, reply(ID)), {
      topics: [{ name: '@a', topicId: '<id of @a>', errorCode: 'NONE' }],
    })
  })

  test('shows error codes by name, and shows only whether an error message is present', () => {
    const reply = shown(Metadata, {
      errorCode: 3,
      errorMessage: 'why',
      topics: [{ name: null, errorCode: 0, errorMessage: null }],
    })
    assert.deepEqual(reply, {
      errorCode: 'UNKNOWN_TOPIC_OR_PARTITION',
      errorMessage: '<text>',
      topics: [{ name: null, errorCode: 'NONE', errorMessage: null }],
    })
  })

  test('replaces broker-generated timestamps with "now", and preserves client-supplied timestamps', () => {
    const reply = (timestamp: number) => shown(ListOffsets, { topics: [{ partitions: [{ timestamp }] }] })
    assert.deepEqual(reply(TIME_MS + 5), { topics: [{ partitions: [{ timestamp: '+5' }] }] })
    assert.deepEqual(reply(TIME_MS + 10 ** 11), { topics: [{ partitions: [{ timestamp: '<now>' }] }] })
    assert.deepEqual(reply(-1), { topics: [{ partitions: [{ timestamp: -1 }] }] })
  })

  test('omits topics created by other test runs, and sorts lists whose order is unspecified', () => {
    const topics = ['o-3-x-v1-b', 'o-3-x-v2-a', 'o-3-x-v1-a', '__consumer_offsets'].map((name) => ({ name }))
    assert.deepEqual(shown(Metadata, { topics }), {
      topics: [{ name: '@a' }, { name: '@b' }, { name: '__consumer_offsets' }],
    })
  })

  test('decodes batches into individual records, and omits an incomplete batch', () => {
    const records = Buffer.concat([batch({ records: [{ key: 'k', value: 'v' }] }), batch().subarray(0, -1)])
    const [first, ...others] = (shown(Fetch, { records }) as { records: { records: string[] }[] }).records
    assert.deepEqual([first!.records, others], [['0 +0 k:v'], []])
  })

  test('numbers fetch sessions in order of appearance', () => {
    assert.deepEqual(shown(Fetch, { sessionId: 77 }), { sessionId: '<session 0>' })
    assert.deepEqual(shown(Fetch, { sessionId: 0 }), { sessionId: 0 })
  })
})
