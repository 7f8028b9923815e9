import assert from 'node:assert/strict'
import { test } from 'node:test'
import { filled, LAYOUT, type Lake } from '../testing/lake.ts'
import { RETRIED } from './progress.ts'
import { type Rollback, rollbackOf } from './rollback.ts'
import type { TopicTable } from './topic-table.ts'

type Step = (lake: Lake, table: TopicTable) => Promise<unknown>

/** Commits the offsets of the partitions 0, 1 and so on. */
const commit =
  (...offsets: number[]): Step =>
  async (lake, table) =>
    await table.append({ ...(await lake.prepare(table, 1)), offsets: new Map(offsets.entries()) })
const restore =
  (sequence: number): Step =>
  async (lake) =>
    await lake.rollBackTo((await lake.metadata()).snapshots.find((one) => one['sequence-number'] === sequence)!)
const set =
  (name: string, value: string | null): Step =>
  async (lake) =>
    await (await lake.table()).commit(async () => ({ properties: { [name]: value } }))
const erase: Step = (lake) => lake.addDeletes(0)
const merge: Step = (lake) => lake.rewrite()
const expire: Step = (lake) => lake.expire()
const empty: Step = (lake) => lake.edit(() => ({ 'current-snapshot-id': -1, refs: {} }))
const dropLog: Step = (lake) => lake.edit(() => ({ 'snapshot-log': undefined as never }))
const summarize =
  (summary: Record<string, string>): Step =>
  (lake) =>
    lake.edit(({ snapshots }) => ({ snapshots: snapshots.with(-1, { ...snapshots.at(-1)!, summary }) }))
const TWO = [commit(1, 5), commit(2, 5)]

async function rollbackAfter(...steps: Step[]): Promise<Rollback | null> {
  const { lake, table } = await filled(0)
  for (const step of steps) await step(lake, table)
  return await rollbackOf(await lake.table(), await lake.metadata())
}

test('no rollback is found unless a commit of offsets was taken back', async () => {
  for (const steps of [
    [],
    [merge],
    TWO,
    [...TWO, expire, summarize({})],
    [...TWO, erase, expire],
    [...TWO, erase, restore(2)],
  ])
    assert.equal(await rollbackAfter(...steps), null)
})

/** The offsets are those of skip, replay and force-replay. The advice `again` is to restore the previous snapshot. */
const CASES: [history: string, steps: Step[], offsets: string, advice: string][] = [
  ['a rollback', [...TWO, restore(1)], '2,5 1,5 1,5', 'skip replay again'],
  ['a rollback that is not in the log', [...TWO, restore(1), dropLog], '2,5 1,5 1,5', 'skip replay'],
  ['a rollback and a merge', [...TWO, restore(1), merge], '2,5 1,5 1,5', 'skip replay'],
  ['a rollback, a merge and its rollback', [...TWO, restore(1), merge, restore(1)], '2,5 1,5 1,5', 'skip replay'],
  ['a rollback in two steps', [...TWO, erase, restore(2), restore(1)], '2,5 - 1,5', 'skip force-replay'],
  ['a rollback over a deletion', [...TWO, erase, restore(1)], '2,5 - 1,5', 'skip again force-replay'],
  [
    'a rollback over a new partition and a deletion',
    [commit(1), commit(1, 5), erase, restore(1)],
    '1,5 - 1',
    'skip again force-replay',
  ],
  [
    'a rollback over deletions of older rows',
    [commit(1, 5), erase, erase, commit(2, 5), restore(1)],
    '2,5 1,5 1,5',
    'skip replay again',
  ],
  ['a rollback to a merge', [commit(1, 5), merge, commit(2, 5), restore(2)], '2,5 1,5 1,5', 'skip replay again'],
  [
    'a rollback to a merge without ancestors',
    [commit(1, 5), merge, expire, commit(2, 5), restore(2)],
    '2,5 - -',
    'skip again',
  ],
  [
    'a rollback over an expired deletion',
    [commit(1, 5), erase, commit(2, 5), restore(1), expire],
    '2,5 - 1,5',
    'skip force-replay',
  ],
  [
    'a snapshot with a mark but no offsets',
    [...TWO, merge, summarize({ 'ottla.progress': 'copied' })],
    '2,5 - -',
    'skip',
  ],
  ['the removal of the current snapshot', [...TWO, empty], '2,5 - -', 'skip'],
  ['an edit that rewinds one partition', [...TWO, set('ottla.offsets', '{"0":3,"1":4}')], '- 2,5 2,5', 'replay'],
  [
    'a deletion and an edit that drops a partition',
    [...TWO, commit(3, 5), erase, restore(2), set('ottla.offsets', '{"0":2}')],
    '- 2,5 2,5',
    'replay',
  ],
  ['the removal of the snapshot and the topic id', [...TWO, empty, set('ottla.topic-id', null)], '- - -', 'properties'],
]

for (const [history, steps, offsets, advice] of CASES) {
  test(`after ${history}, the advice is: ${advice}`, async () => {
    const { skip, replay, 'force-replay': forced, error } = (await rollbackAfter(...steps))!
    assert.equal(
      [skip, replay, forced].map((one) => (one === null ? '-' : [...one.offsets.values()])).join(' '),
      offsets,
    )
    assert.equal(error.message.match(/(?<=--after-rollback )[\w-]+|again|properties|null/g)!.join(' '), advice)
    assert.deepEqual([error.failure, error.message.includes('it was rolled back')], ['rolled-back', skip !== null])
  })
}

test('a rollback warns only if it removes a retry of rejected records', async () => {
  for (const [retried, step, warns] of [
    [null, empty, false],
    ['1', restore(1), false],
    ['2', restore(1), true],
    ['1', empty, true],
  ] as const) {
    const { warning, error } = (await rollbackAfter(...TWO, set(RETRIED, retried), step))!
    assert.deepEqual([warning !== null, error.message.includes('"orders_rejected"')], [warns, warns])
  }
})

test('a rollback has the schema of the restored snapshot', async () => {
  const withColumn =
    (name: string): Step =>
    async (lake, table) => {
      const fields = [...LAYOUT.schema.fields, { id: 2, name, required: false, type: 'long' } as const]
      await table.append({ ...(await lake.prepare(table, 1)), schema: { type: 'struct', fields } })
    }
  assert.equal((await rollbackAfter(withColumn('old'), withColumn('new'), restore(1)))!.schema?.fields[1]?.name, 'old')
})
