import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets } from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { withinTopics } from './group-offsets.ts'
import { encodeFinished, finishedOf, type GroupOffset, repeatableCountOf, type TopicBackup } from './manifest.ts'
import { type SimulatedBackups, withBackups } from './testing/simulated-backups.ts'

/** Such as `3 5-6 8-8`: the offset, and the finished ranges, or `?` if they are unknown. */
function textOf(row: GroupOffset): string {
  return [row.offset, ...(finishedOf(row)?.map(({ first, last }) => `${first}-${last}`) ?? ['?'])].join(' ')
}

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
  ['a finished record beyond the end starts again', '12 14-14 16-16 20-20', '10 ?'],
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

/** Of the records 0 to 3 in each partition, finishes all but `a-0:1`, `a-1:0` and `a-1:2`. */
async function finishSome({ client, fill }: SimulatedBackups): Promise<void> {
  await fill('a')
  const offsets = [0, 1].map((partition) => ({ topic: 'a', partition, offset: 0 }))
  await alterGroupOffsets(client, 'workers', { offsets, share: true })
  await using consumer = ShareConsumer.join(client, { group: 'workers', topics: ['a'] })
  const seen = new Set<string>()
  for await (const record of consumer.records()) {
    const name = `${record.partition}:${record.offset}`
    if (['0:1', '1:0', '1:2'].includes(name)) record.handBack()
    else if (name === '0:3') record.reject()
    else record.accept()
    if (seen.add(name).size === 8) break
  }
}

async function progressOf({ create }: SimulatedBackups): Promise<string[]> {
  const { groups, topics } = (await create()).backup
  const rows = groups[0]!.offsets.toSorted((a, b) => a.partition - b.partition)
  return rows.map(
    (row) => `${textOf(row)}, ${repeatableCountOf(row, topics[0]!.partitions[row.partition]!)} may repeat`,
  )
}

test(
  'a backup has the finished records of a share group, or their number if the source cannot tell',
  withBackups(async (site) => {
    await finishSome(site)
    assert.deepEqual(await progressOf(site), ['1 2-3, 0 may repeat', '0 1-1 3-3, 0 may repeat'])
    site.faults.on(DescribeShareGroupOffsets, (request, send) => send({ ...request, withFinished: false }))
    assert.deepEqual(await progressOf(site), ['1 ?, 2 may repeat', '0 ?, 2 may repeat'])
    site.faults.on(DescribeShareGroupOffsets, async (request, send) => {
      const response = await send({ ...request, withFinished: false })
      for (const row of response.groups[0]!.topics[0]!.partitions) Object.assign(row, { lag: -1 })
      return response
    })
    assert.deepEqual(await progressOf(site), ['1 ?, 3 may repeat', '0 ?, 4 may repeat'])
  }),
)

test('the lag stays while the offset does, also at the end of an empty partition', () => {
  const topic = { name: 't', partitions: [{ startOffset: 0, endOffset: 0 }] } as unknown as TopicBackup
  const groups = [{ groupId: 'g', isShare: true, settings: {}, offsets: [{ ...rowOf('0 ?'), lag: 0 }] }]
  assert.deepEqual(
    withinTopics(groups, [topic], () => false),
    groups,
  )
})
