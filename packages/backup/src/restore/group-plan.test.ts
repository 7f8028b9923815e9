import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { offsetsOf } from '@ottla/client/testing/two-brokers.ts'
import { encodeFinished, type GroupBackup } from '../manifest.ts'
import { type RestoreSite, withSite } from '../testing/restore-site.ts'
import { alterSettings } from './cluster.ts'
import { checkGroups, groupsOfTopics, hasMembers, namedGroups, readersOf } from './group-plan.ts'
import { Findings } from './request.ts'
import { SavedRecords } from './saved-records.ts'
import type { ChosenTopic } from './topic-plan.ts'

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

test("a reader gets the end of each partition without an offset, and no settings of the recreated topic's time", () => {
  const logs = new Map(['a', 'b'].map((name) => [name, [{ endOffset: 4 }]]))
  const readers = [groupOf('g', 'a0=0 b0=0'), { ...groupOf('new', 'a0=0'), isShare: true, settings: { some: '1' } }]
  assert.deepEqual(groupsOfTopics({ backup: { groups: [groupOf('g', 'a0=1')] }, logs, readers }, {}), [
    { ...groupOf('g', 'a0=1 b0=4'), present: [] },
    { ...groupOf('new', 'a0=4'), isShare: true, present: [] },
  ])
})

test('--group names only the groups with offsets in the selected topics', () => {
  const groups = [groupOf('g', 'a0=1 b0=2'), groupOf('h', 'b0=1'), groupOf('skipped', 'a0=1')]
  assert.deepEqual(namedGroups({ groups }, { group: ['*'], topic: ['a'], skipGroup: ['s*'] }), [groupOf('g', 'a0=1')])
})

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
    assert.deepEqual([plan.topics, plan.schemas, plan.isCopied, plan.backup.topics], [[], null, false, []])
    assert.deepEqual(plan.findings, new Findings())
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
    await assert.rejects(idOf({ untilMs: 0 }), /No backup from before 1970\S+ in \/backups has/)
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
    const findings = new Findings()
    await alterSettings(site, { type: 'group', name: 'g' }, { 'share.auto.offset.reset': 'latest' })
    const groups = [{ ...groupOf('g'), settings: { 'share.auto.offset.reset': 'earliest' }, present: [] }]
    await checkGroups({ ...site, request: {} }, { groups, logs: new Map() }, findings)
    assert.deepEqual(findings, new Findings(), 'The group gets neither offsets nor settings')
    await assert.rejects(site.restore({ topic: ['a'] }), /these have members: g\. .*--skip-group GROUP$/)
    await site.restore({ topic: ['a'], skipGroup: ['g'] })
    assert.match(await site.offsets('h'), /^a0=3 /)
    await site.deny('all group h')
    await assert.rejects(hasMembers(site, 'h'), { error: 'GROUP_AUTHORIZATION_FAILED' })
  }),
)

test(
  '--group sets no offset, and finishes no job, beyond the end of a partition',
  withSite(async (site) => {
    const id = await backedUp(site)
    for (const [partition, offset, finished, fits] of [
      [0, 4, [], true],
      [0, 5, [], false],
      [2, 0, [], false],
      [0, 0, [1, 3], true],
      [0, 0, [0, 2, 4], false],
    ] as const) {
      const ranges = finished.map((first) => ({ first, last: first }))
      const offsets = [{ topic: 'a', partition, offset, metadata: '', finished: encodeFinished(ranges) }]
      site.rewrite(id, (backup) => ({ ...backup, groups: [{ ...groupOf('new'), offsets }] }))
      const { findings, groups } = await site.plan({ group: ['new'] })
      assert.deepEqual([findings.obstacles.length, groups[0]!.offsets.length], fits ? [0, 1] : [1, 0])
    }
    site.rewrite(id, (backup) => ({ ...backup, groups: [groupOf('new', 'a0=1')] }))
    // The offsets of a live topic need neither its files nor the permission to read the group's settings.
    await site.disk.removeTree(`/backups/${id}/a-0`)
    await site.deny('describeConfigs group new')
    const { savedOffsets } = await site.execute({ group: ['new'] })
    assert.deepEqual([savedOffsets.size, await site.offsets('new')], [0, 'a0=1'])
  }),
)

test(
  '--group counts the jobs that will run again in each partition, without the deleted ones',
  withSite(async (site) => {
    await site.fill('a', 'b')
    const finished = encodeFinished([0, 2].map((first) => ({ first, last: first })))
    const offsets = groupOf('', 'a0=0 a1=1 b0=2 b1=4').offsets.map((row, index) => {
      return { ...row, finished: index === 0 ? finished : encodeFinished([]) }
    })
    const groups = ['jobs', 'absent'].map((groupId) => ({ groupId, isShare: true, settings: {}, offsets }))
    site.rewrite(await site.backUp(), (backup) => ({ ...backup, groups }))
    await site.setOffsets('jobs', 'a', [4, 3], { share: true })
    await site.setOffsets('jobs', 'b', [3, 0], { share: true })
    await deleteRecords(site.client, [{ topic: 'a', partition: 0, beforeOffset: 2 }])
    // These are the offset 3 of a-0, 1 and 2 of a-1, and 2 of b-0.
    assert.deepEqual((await site.plan({ group: ['*'] })).findings.warnings, [
      '4 jobs of jobs that are finished or skipped now will run again',
    ])
  }),
)

test(
  'the readers of the recreated topics are the groups with offsets in one of them',
  withSite(async (site) => {
    await site.fill('a', 'b', 'c')
    await site.commit('g', 'a0=1 c0=1')
    await site.commit('other', 'c0=1')
    await site.setOffsets('jobs', 'b', [1], { share: true })
    const { backup } = await site.create()
    const topics = backup.topics.map((stored): ChosenTopic => {
      const saved = new SavedRecords({ ...site, request: {} }, { stored, clusterId: null })
      return { name: stored.name, stored, logs: [], replacement: stored.name === 'c' ? null : { saved, present: null } }
    })
    const texts = (await readersOf(site, topics)).map(
      ({ groupId, isShare, offsets }) => `${groupId} ${isShare} ${offsets.map(({ topic }) => topic)}`,
    )
    assert.deepEqual(texts.sort(), ['g false a', 'jobs true b'])
  }),
)

test(
  'a group that has read only the deleted topic is no reader of the recreated one, before or after that is saved',
  withSite(async (site) => {
    await site.fill('a')
    await site.commit('stopped', 'a0=1')
    await (await site.join('stopped', 'a')).leave()
    const { backup } = await site.create()
    await site.recreate('a')
    await site.commit('reader', 'a0=1')
    assert.equal(await site.committed('stopped'), 'a0=0 a1=0')
    const stored = backup.topics[0]!
    const saved = new SavedRecords({ ...site, request: {} }, { stored, clusterId: null })
    await saved.add(site.client)
    const readers = await readersOf(site, [{ name: 'a', stored, logs: [], replacement: { saved, present: null } }])
    assert.deepEqual(
      readers.map(({ groupId }) => groupId),
      ['reader', 'reader'],
    )
  }),
)
