import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withinTopics } from './group-offsets.ts'
import { encodeFinished, type GroupOffset, type TopicBackup } from './manifest.ts'

function rowOf(text: string): GroupOffset {
  const [offset, ...words] = text.split(' ')
  const ranges = words.map((word) => ({ first: Number(word.split('-')[0]), last: Number(word.split('-')[1]) }))
  const row = { topic: 't', partition: 0, offset: Number(offset), metadata: 'm' }
  return words[0] === '?' ? row : { ...row, finished: encodeFinished(ranges) }
}

for (const [name, given, expected, { damage = undefined as string | undefined, isReplaced = false } = {}] of [
  ['progress within the partition stays', '12 14-15 19-19', '12 14-15 19-19'],
  ['an offset at the end stays', '20', '20'],
  ['an offset below the start moves there', '3 ?', '10 ?'],
  ['finished records below the start are dropped', '3 5-6 8-10 13-19', '10 10-10 13-19'],
  ['an offset beyond the end starts again', '21', '10 ?'],
  ['a finished record beyond the end starts again', '12 14-14 20-20', '10 ?'],
  ['progress in a replaced topic starts again', '12 14-14', '10 ?', { isReplaced: true }],
  ['an offset beyond the damage moves to the end', '25 ?', '20 ?', { damage: 'x' }],
  ['finished records beyond the damage are dropped', '12 14-14 19-22 24-25', '12 14-14 19-19', { damage: 'x' }],
] as const) {
  test(`in the offsets 10 to 19, ${name}`, () => {
    const topic = { name: 't', partitions: [{ startOffset: 10, endOffset: 20, damage }] } as unknown as TopicBackup
    const group = { groupId: 'g', isShare: true, settings: {}, offsets: [rowOf(given)] }
    assert.deepEqual(
      withinTopics([group], [topic], () => isReplaced),
      [{ ...group, offsets: [rowOf(expected)] }],
    )
  })
}

test('a group stays if it has settings, or offsets in a partition of the backup', () => {
  const topic = { name: 't', partitions: [{ startOffset: 0, endOffset: 9 }] } as unknown as TopicBackup
  const elsewhere = [
    { ...rowOf('1'), topic: 'other' },
    { ...rowOf('1'), partition: 1 },
  ]
  const groups = [
    { groupId: 'elsewhere', isShare: false, settings: {}, offsets: elsewhere },
    { groupId: 'configured', isShare: false, settings: { a: 'b' }, offsets: elsewhere },
    { groupId: 'here', isShare: false, settings: {}, offsets: [...elsewhere, { ...rowOf('1 ?'), lag: 3 }] },
  ]
  assert.deepEqual(
    withinTopics(groups, [topic], () => false),
    [
      { ...groups[1], offsets: [] },
      { ...groups[2], offsets: [{ ...rowOf('1 ?'), lag: 3 }] },
    ],
  )
})
