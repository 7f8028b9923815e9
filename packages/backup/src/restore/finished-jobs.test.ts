import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { BatchBuilder } from '@ottla/protocol/records'
import { encodeFinished, finishedOf, type GroupBackup, type GroupOffset, segmentPath } from '../manifest.ts'
import { AppendedJobs, reopenCutJobs } from './finished-jobs.ts'
import { DEAD_TOPIC } from './groups.ts'
import { type BackupContext, Findings, type RestoreRequest } from './request.ts'
import type { Move } from './staging.ts'
import { logsOf } from './stored-log.ts'
import type { ChosenTopic } from './topic-plan.ts'

/** `5 7-8` is a group at offset 5 that has also finished 7 and 8. With `5?`, the finished records are unknown. */
function rowOf(text: string, partition: number, topic = 'mails'): GroupOffset {
  const [offset, ...runs] = text.split(' ')
  const ranges = runs.map((run) => run.split('-').map(Number)).map(([first, last = first]) => ({ first, last }))
  const row = { topic, partition, offset: Number.parseInt(offset!, 10), metadata: '' }
  return offset!.endsWith('?') ? row : { ...row, finished: encodeFinished(ranges as never) }
}

function textOf(row: GroupOffset): string {
  const runs = finishedOf(row)?.map(({ first, last }) => (first === last ? first : `${first}-${last}`))
  return runs === undefined ? `${row.offset}?` : [row.offset, ...runs].join(' ')
}

function groupOf(rows: readonly string[], changes: Partial<GroupBackup> = {}): GroupBackup {
  const settings = { [DEAD_TOPIC]: 'dead', 'share.auto.offset.reset': 'earliest' }
  return { groupId: 'mails', isShare: true, settings, offsets: rows.map((row, i) => rowOf(row, i)), ...changes }
}

/** `j` is a job, `0/3` a copy of partition 0's offset 3, and `mails:0/3` that group's dead letter of it. `@5` is a time. */
function batchOf(word: string, baseOffset: number): Buffer {
  const [, group, partition, offset, time = baseOffset] = /^(?:j|(?:(\w+):)?(\d+)\/(\d+))(?:@(\d+))?$/.exec(word)!
  const letter = Object.entries({ group, topic: 'mails', partition, offset })
  const headers =
    group !== undefined
      ? letter.map(([name, value]) => [`__dlq.errors.${name}`, value!])
      : offset === undefined
        ? []
        : [['ottla-origin', `${partition} ${offset} 0`]]
  const builder = new BatchBuilder({ codec: 'none' })
  builder.append({
    key: null,
    value: word,
    timestampMs: Number(time),
    headers: headers.map(([key, value]) => ({ key: key!, value: Buffer.from(value!) })),
  })
  return builder.build({ baseOffset, leaderEpoch: 0 })
}

/** Each partition is a list of records, in which `|` marks the cut of `--until`. */
async function reopen(
  partitions: Record<string, readonly string[]>,
  group: GroupBackup,
  request: RestoreRequest = { untilMs: 0 },
) {
  const disk = new MemoryDisk()
  const directory = { disk, fileOf: (id: string, partitionName: string) => `/${id}/${segmentPath(partitionName, 0)}` }
  const context = { directory, request, signal: new AbortController().signal } as unknown as BackupContext
  const topics = Object.entries(partitions).map(([name, texts]) => {
    const words = texts.map((text) => text.split(' '))
    const stored = {
      name,
      partitions: words.map((list, partition) => {
        const batches = list.filter((word) => word !== '|').map(batchOf)
        for (const path of ['/b', `/b/${name}-${partition}`]) if (!disk.exists(path)) disk.makeDirectory(path)
        disk.replaceFile(`/b/${segmentPath(`${name}-${partition}`, 0)}`, Buffer.concat(batches))
        const segments = batches.map((_, offset) => ({ baseOffset: 0, endOffset: offset + 1 }))
        return { startOffset: 0, endOffset: batches.length, segments: segments.slice(-1) }
      }),
    }
    const logs = logsOf(context.directory, 'b', stored as never).map((log, partition) => {
      const endOffset = words[partition]!.indexOf('|')
      return { ...log, endOffset, segments: log.segments.map((segment) => ({ ...segment, endOffset })) }
    })
    return { name, stored, logs } as unknown as ChosenTopic
  })
  await disk.removeTree('/b/unread-0')
  const findings = new Findings()
  const [result] = await reopenCutJobs(context, { backup: { id: 'b', groups: [group] } as never, topics }, findings)
  return {
    rows: result!.offsets.map(textOf),
    count: findings.notes.length && Number(/: ([1-9]) of its/.exec(findings.notes.join())![1]),
  }
}

for (const [name, mails, dead, before, after, count] of [
  ['nothing is cut', ['j j |'], '|', ['2'], ['2'], 0],
  ['only a new job is cut', ['j j | j'], '|', ['2'], ['2'], 0],
  ['a waiting copy is cut', ['j j j | 0/1'], '|', ['3'], ['1 2'], 1],
  ['a finished copy is cut', ['j j j | 0/1'], '|', ['4'], ['4'], 0],
  ['a copy is cut that was finished out of order', ['j j | j 0/1'], '|', ['2 3'], ['2 3'], 0],
  ['a copy is cut whose job still waits', ['j j | 0/1'], '|', ['1'], ['1'], 0],
  ['the second copy is cut', ['j 0/0 j | 0/0'], '|', ['3'], ['1 2'], 1],
  ['the second copy is cut, and the first has the time of the job', ['j@1 0/0@1 | 0/0'], '|', ['2'], ['1'], 1],
  [
    'the second copy is cut, and the first is in a lower partition',
    ['1/0@5 | 1/0', 'j@1 |'],
    '|',
    ['1', '1'],
    ['0', '1'],
    1,
  ],
  ['a copy in another partition is cut', ['j j |', 'j j | 0/1'], '|', ['2', '2'], ['1', '2'], 1],
  ['a dead letter is cut', ['j j j |'], '| mails:0/0', ['3'], ['0 1-2'], 1],
  ['a dead letter of another partition is cut', ['j j |', 'j j |'], '| mails:1/1', ['2', '2'], ['2', '1'], 1],
  ['a dead letter is kept', ['j j |'], 'mails:0/0 |', ['2'], ['2'], 0],
  ["another group's dead letter is cut", ['j j |'], '| other:0/0', ['2'], ['2'], 0],
  ['copies of jobs after the offset are cut', ['j j j j j j | 0/2 0/5'], '|', ['0 1-5'], ['0 1 3-4'], 2],
  ['copies are cut on both sides of the offset', ['j j j j j j | 0/4 0/0'], '|', ['2 3-5'], ['0 1 3 5'], 2],
  ['neighbors are cut', ['j j j j | 0/2 0/1'], '|', ['4'], ['1 3'], 2],
  ['the jobs were found out of order', ['j@1 j@2 j@3 0/0@4 j@5 | 0/0 0/2'], '|', ['5'], ['2 4'], 2],
  ['the finished records are unknown', ['j j j | 0/1', 'j |'], '|', ['3?', '1?'], ['1?', '1?'], 1],
] as const) {
  test(`--until makes ${count} finished jobs wait again if ${name}`, async () => {
    assert.deepEqual(await reopen({ mails, dead: [dead] }, groupOf(before)), { rows: after, count })
  })
}

test('a job is reopened only in its own topic, and no other topic is read', async () => {
  const offsets = [rowOf('2', 0), rowOf('2', 0, 'letters')]
  const topics = { mails: ['j j | 0/0'], letters: ['j j |'], unread: ['j j | 0/1'] }
  assert.deepEqual(await reopen(topics, groupOf([], { offsets })), { rows: ['0 1', '2'], count: 1 })
})

test('no job is reopened without --until, in a renamed copy, or for a consumer group', async () => {
  const [topics, unchanged] = [{ mails: ['j j | 0/0'] }, { rows: ['2'], count: 0 }]
  assert.deepEqual(await reopen(topics, groupOf(['2']), {}), unchanged)
  assert.deepEqual(await reopen(topics, groupOf(['2']), { untilMs: 0, as: 'copy' }), unchanged)
  assert.deepEqual(await reopen(topics, groupOf(['2'], { isShare: false })), unchanged)
})

/** `moves` has the new place of each record of the recreated topic's partition 0. The backup's partitions end at 10. */
function extended(backedUp: GroupBackup, recreated: readonly GroupBackup[], moves: string): string[] {
  const jobs = new AppendedJobs()
  for (const [offset, place] of moves.split(' ').entries()) {
    const [partition, to] = place.split('/').map(Number)
    const move = { saved: { groups: recreated }, from: { partition: 0, offset }, to: { partition, offset: to } }
    jobs.add('mails', move as Move)
  }
  return jobs.extend(backedUp, new Map([['mails', [{ endOffset: 10 }, { endOffset: 10 }]]])).offsets.map(textOf)
}

const LATEST = { settings: { 'share.auto.offset.reset': 'latest' } }
for (const [name, recreated, moves, after] of [
  ['below its offset', [groupOf(['2'])], '0/11 0/12 0/13', ['3 5 11-12', '10']],
  ['out of order', [groupOf(['1 2-3'])], '0/11 0/12 0/13 0/14', ['3 5 11 13-14', '10']],
  ['in the partitions to which they move', [groupOf(['3'])], '0/11 1/12 0/12', ['3 5 11-12', '10 12']],
  ['not by another group', [groupOf(['2'], { groupId: 'other' })], '0/11 0/12', ['3 5', '10']],
  ['not by a consumer group', [groupOf(['2'], { isShare: false })], '0/11 0/12', ['3 5', '10']],
  ['not by a group that began at the end', [groupOf(['2'], LATEST)], '0/11 0/12', ['3 5', '10']],
  ['not in a partition without an offset', [groupOf([])], '0/11 0/12', ['3 5', '10']],
] as const) {
  test(`the jobs of a recreated queue stay finished ${name}`, () => {
    assert.deepEqual(extended(groupOf(['3 5 10-12', '10']), recreated, moves), after)
  })
}

test('a consumer group gets no finished records', () => {
  assert.deepEqual(extended(groupOf(['3?'], { isShare: false }), [groupOf(['2'])], '0/11 0/12'), ['3?'])
})
