import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { offsetsOf } from '@ottla/client/testing/two-brokers.ts'
import type { GroupBackup } from '../manifest.ts'
import { type RestoreSite, withSite } from '../testing/restore-site.ts'
import { groupsOfTopics } from './group-plan.ts'

const groupOf = (groupId: string, text = ''): GroupBackup => {
  return {
    groupId,
    isShare: false,
    settings: {},
    offsets: text ? offsetsOf(text).map((row) => ({ ...row, metadata: '' })) : [],
  }
}

for (const [request, readers, expected] of [
  [{}, [], 'g: a0=1 a1=5, h: , a: , q: '],
  [{ topic: ['a'] }, [], 'g: a0=1 a1=5, a: '],
  [{ topic: ['a'], as: 'x' }, [], ''],
  [{ topic: ['a'], skipGroup: ['g*', 'new'] }, [groupOf('new', 'a0=1')], 'a: '],
  [{ topic: ['a'] }, [groupOf('g', 'a0=0'), groupOf('h', 'a0=1 a1=1')], 'g: a0=1 a1=5 a2=6, a: , h: a0=4 a1=5 a2=6'],
] as const) {
  test(`the groups of the topic a with ${JSON.stringify(request)} and ${readers.length} readers`, () => {
    const backup = { groups: [groupOf('g', 'a0=1 a1=9 b2=1'), groupOf('h', 'b0=1'), groupOf('a'), groupOf('q')] }
    const logs = new Map([['a', [4, 5, 6].map((endOffset) => ({ endOffset }))]])
    const texts = groupsOfTopics({ backup, logs, readers }, request).map(
      ({ groupId, offsets }) =>
        `${groupId}: ${offsets.map((row) => `${row.topic}${row.partition}=${row.offset}`).join(' ')}`,
    )
    assert.equal(texts.join(', '), expected)
  })
}

async function backedUp(site: RestoreSite): Promise<string> {
  await site.fill('a', 'b')
  await site.commit('g', 'a0=1 a1=2 b0=4')
  await site.commit('h', 'a0=3')
  const id = await site.backUp()
  for (const group of ['g', 'h']) await site.commit(group, 'a0=0 a1=4 b0=0')
  return id
}

test(
  '--group restores only the offsets, within the records that are left, and saves those that it replaces',
  withSite(async (site) => {
    await backedUp(site)
    await deleteRecords(site.client, [{ topic: 'a', partition: 1, beforeOffset: 3 }])
    const { savedOffsets, plan } = await site.execute({ group: ['g'] })
    assert.deepEqual([await site.offsets('g'), await site.offsets('h')], ['a0=1 a1=3 b0=4', 'a0=0 a1=4 b0=0'])
    assert.deepEqual([plan.topics, plan.schemas], [[], null])
    site.disk.crash()
    const lines = `${site.disk.readFile(savedOffsets.get('g')!)}`.split('\n')
    assert.deepEqual(lines.sort(), ['', 'a,0,0', 'a,1,4', 'b,0,0'])
    await site.commit('g', 'a0=0 b0=0')
    await site.restore({ group: ['*'], skipGroup: ['h'], topic: ['b'] })
    assert.deepEqual([await site.offsets('g'), await site.offsets('h')], ['a0=0 a1=3 b0=4', 'a0=0 a1=4 b0=0'])
    site.disk.replaceFile('/file', Buffer.of())
    await assert.rejects(site.restore({ group: ['h'], saveTo: '/file' }), /--save-to DIRECTORY/)
    assert.equal(await site.offsets('h'), 'a0=0 a1=4 b0=0')
  }),
)

test(
  '--group takes the newest backup that has the group, or the last one before --until',
  withSite(async (site) => {
    const first = await backedUp(site)
    const second = await site.backUp()
    const untilMs = (site.directory.read(second) as { timeMs: number }).timeMs
    await site.createTopic('c')
    const third = await site.backUp({ topic: ['c'] })
    const idOf = async (request = {}) => (await site.plan({ group: ['g', 'h'], ...request })).backup.id
    assert.deepEqual(
      [await idOf(), await idOf({ untilMs }), await idOf({ backup: second, untilMs })],
      [second, first, second],
    )
    await assert.rejects(idOf({ backup: third }), /The backup \S+ lacks offsets of the group g and/)
    await assert.rejects(idOf({ group: ['g', 'typo'] }), {
      error: 'RESOURCE_NOT_FOUND',
      message: /^No backup in \/backups has/,
    })
  }),
)

test(
  '--group sets no offset in a deleted or recreated topic, but does in a restored one',
  withSite(async (site) => {
    await backedUp(site)
    await site.deleteTopic('b')
    await assert.rejects(site.restore({ group: ['g'] }), /deleted, recreated or truncated: b\. /)
    await site.restore({ topic: ['b'] })
    await site.deleteTopic('a')
    await site.fill('a')
    await assert.rejects(site.restore({ group: ['g'] }), /deleted, recreated or truncated: a\. /)
    await site.commit('g', 'b0=0')
    await site.restore({ group: ['g'], exclude: ['a'] })
    assert.equal(await site.offsets('g'), 'b0=4')
  }),
)

test(
  'a running group stops a restore of its offsets',
  withSite(async (site) => {
    await backedUp(site)
    await site.join('g', 'b')
    await assert.rejects(site.restore({ group: ['g', 'h'] }), /these have members: g\. Stop the consumers first$/)
    await site.deleteTopic('a')
    await assert.rejects(site.restore({ topic: ['a'] }), /these have members: g\. .*--skip-group GROUP$/)
    await site.restore({ topic: ['a'], skipGroup: ['g'] })
    assert.match(await site.offsets('h'), /^a0=3 /)
  }),
)
