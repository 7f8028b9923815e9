import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StoredBackups } from '../testing/stored-logs.ts'
import { backupForTopics, newestWith } from './choice.ts'

/** The backup #2 has no manifest, and #3 lacks the topic a. */
async function series(): Promise<StoredBackups> {
  const backups = new StoredBackups()
  for (const _ of [0, 1]) backups.add({ a: 'x', b: 'y' })
  await backups.lose(backups.add({ a: 'x' }), 'manifest.json')
  backups.add({ b: 'y' })
  backups.add({ a: 'x', b: 'y' })
  return backups
}

for (const [request, expected] of [
  [{}, '#4 a b'],
  [{ topic: ['a'], untilMs: 1000 }, '#1 a'],
  [{ topic: ['a'], untilMs: 1001 }, '#4 a'],
  [{ topic: ['b'], untilMs: 1001 }, '#3 b'],
  [{ exclude: ['b'], untilMs: 0 }, '#0 a'],
  [{ untilMs: 0, backup: '1970-01-01T00-00-01Z' }, '#1 a b'],
] as const) {
  test(`the topics of ${JSON.stringify(request)} come from ${expected}`, async () => {
    const backups = await series()
    const { id, topics } = backupForTopics(backups.contextOf(request))
    assert.equal(backups.numbered([id, ...topics.map(({ name }) => name)].join(' ')), expected)
  })
}

test('the search for a group or a subject does not pass over a damaged backup, unless --backup names one', async () => {
  const backups = await series()
  const find = async (timeMs: number, request = {}) => {
    const found = await newestWith(backups.contextOf(request), (backup) => backup.timeMs <= timeMs)
    return found && backups.numbered(found.id)
  }
  const backup = backups.directory.ids()[1]!
  assert.deepEqual([await find(3000), await find(1000, { backup }), await find(0, { backup })], ['#3', '#1', null])
  await assert.rejects(find(1000), /manifest.json is missing/)
  assert.deepEqual([await find(4000, { untilMs: 4000 }), await find(1000, { backup, untilMs: 0 })], ['#3', '#1'])
  await backups.lose(backups.add({}), 'manifest.json')
  assert.equal(await find(1000, { backup }), '#1')
})
