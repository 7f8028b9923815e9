import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Content, GroupSummary } from '@ottla/insight/views'
import { spanText } from '../output/output.ts'
import { pageOf, recordPage } from './pages.ts'

function linesOf(value: Pick<Content, 'as' | 'text'>, columns = 80): string[] {
  const content = { bytes: 1, cut: false, ...value }
  const record = {
    type: 'record',
    partition: 0,
    offset: 0,
    timestampMs: 0,
    key: content,
    value: content,
    headers: [],
  } as const
  return recordPage({ page: 'record', topic: 'orders', record }, columns).sections[0]!.rows.map(({ name }) => name)
}

test('prints JSON with one field per line, and preserves its numbers and strings exactly', () => {
  const text = '{"id":9223372036854775807, "price":1.10,"tags":[ ],"note":"a \\"b\\": {[, c","list":[1,{}]}'
  assert.deepEqual(linesOf({ as: 'json', text }), [
    '{',
    '  "id": 9223372036854775807,',
    '  "price": 1.10,',
    '  "tags": [],',
    '  "note": "a \\"b\\": {[, c",',
    '  "list": [',
    '    1,',
    '    {}',
    '  ]',
    '}',
  ])
})

test('preserves line breaks and wraps long lines', () => {
  assert.deepEqual(linesOf({ as: 'text', text: 'a\n\tb {"c"}' }), ['a', '  b {"c"}'])
  assert.deepEqual(linesOf({ as: 'text', text: 'one 二二二二 three' }, 8), ['one', '二二二二', 'three'])
  assert.deepEqual(linesOf({ as: 'text', text: 'abcdefghij' }, 4), ['abcd', 'efgh', 'ij'])
})

test('reports a healthy cluster only if the state of every group is known', () => {
  const lagging = { name: 'billing', state: 'Stable', protocol: 'classic', members: 1, lag: 0, lagSeconds: 0 } as const
  const summaryOf = (groups: readonly GroupSummary[] | null): string => {
    const cluster = { controllerId: 1, brokers: [], hosts: [], problems: [], topics: [] }
    return pageOf({ page: 'overview', ...cluster, groups }, { nowMs: 0, rows: 24 }).sentences[0]!.text
  }
  assert.equal(summaryOf([{ ...lagging, verdict: 'fine' }]), 'All systems healthy.')
  assert.equal(summaryOf(null), 'The cluster is healthy. Consumer group status is unavailable.')
  const unknownGroup = { ...lagging, name: 'silent', members: null, lag: null, verdict: null }
  assert.equal(
    summaryOf([{ ...lagging, verdict: 'fine' }, unknownGroup]),
    'The cluster is healthy. Of 2 groups, 1 is confirmed to be keeping up.',
  )
})

test('the page of a group says which partitions are unknown, and marks its lag as a lower bound', () => {
  const row = {
    topic: 'orders',
    partition: 0,
    committed: null,
    end: 9,
    lag: null,
    memberId: null,
    verdict: null,
  } as const
  const sentencesOf = (lag: number | null): string[] => {
    const totals = { members: 1, lag, lagSeconds: null, verdict: null, unknownPartitions: 1 }
    const offsets = [{ ...row, unknown: 'no-commit' }] as const
    const group = { name: 'billing', state: 'Stable', protocol: 'classic', ...totals, memberList: [], offsets } as const
    return pageOf({ page: 'group', name: 'billing', group }, { nowMs: 0, rows: 24 }).sentences.map(({ text }) => text)
  }
  assert.match(
    sentencesOf(null).join('\n'),
    /^Stable, 1 member; lag unknown\nUnknown in 1 partition: there are records, but no commit/,
  )
  assert.equal(sentencesOf(7)[0], 'Stable, 1 member; lag >=7')
})

test('does not call the cluster healthy if the user may not see its disks', () => {
  const broker = {
    id: 1,
    address: 'a:1',
    host: 'a',
    rack: null,
    leaders: 0,
    replicas: 0,
    utilization: null,
    problem: null,
  }
  const cluster = {
    controllerId: 1,
    brokers: [{ ...broker, logBytes: null, disks: [] }],
    hosts: [],
    problems: [],
    topics: [],
    isPartial: true,
  }
  const { sentences, sections } = pageOf({ page: 'overview', ...cluster, groups: [] }, { nowMs: 0, rows: 24 })
  assert.deepEqual(sentences[0], { text: 'No problems in what you are authorized to see.', style: 'plain' })
  assert.deepEqual(
    sections.slice(0, 2).map(({ empty }) => empty),
    ['No topics that you are authorized to see.', 'No groups that you are authorized to see.'],
  )
})

test('formats a duration in a single unit', () => {
  assert.deepEqual(
    [59_999, 100_000, 7_200_000, 200_000_000].map((ms) => spanText(ms)),
    ['59 s', '2 min', '2.0 h', '2 days'],
  )
})

test('marks a record of an aborted transaction in the list and on the detail page', () => {
  const content = { as: 'text', text: 'paid', bytes: 4, cut: false } as const
  const location = { type: 'record', partition: 0, offset: 0, timestampMs: 0 } as const
  const record = { ...location, key: content, value: content, headers: [], transaction: 'aborted' } as const
  const stats = { name: 'orders', partitions: 1, bytes: 1, bytesIn: 0, recordsIn: 0 }
  const topic = { page: 'topic', name: 'orders', stats: stats, partitions: [], records: [record] } as const
  const [row] = pageOf(topic, { nowMs: 0, rows: 24 }).sections[0]!.rows
  assert.deepEqual(row!.cells().at(-1), { text: '(aborted) paid', style: 'dim' })
  const { sentences } = recordPage({ page: 'record', topic: 'orders', record }, 80)
  assert.ok(sentences.some(({ text }) => text.startsWith('Its transaction was aborted')))
})
