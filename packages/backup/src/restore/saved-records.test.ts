import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { BackupDirectory } from '../directory.ts'
import type { Backup, TopicDefinition } from '../manifest.ts'
import { type RestoreSite, withSite } from '../testing/restore-site.ts'
import { alterSettings, presentTopics } from './cluster.ts'
import { saveForDeletion } from './replacement.ts'
import { SavedRecords, saveOffsets, saveShareGroup } from './saved-records.ts'

function savedIn(site: RestoreSite, { name = 'a', topicId = 'old' } = {}): SavedRecords {
  const stored = { name, topicId } as TopicDefinition
  return new SavedRecords({ ...site, request: { saveTo: '/new/deep' } }, { stored, clusterId: 'here' })
}

test(
  'the last state of each topic survives a power failure, and so does its removal',
  withSite(async (site) => {
    const saved = savedIn(site)
    await site.fill('a', '_schemas')
    await saved.add(site.client)
    await site.append('a', [5000])
    await saved.add(site.client)
    const { topicId } = (await presentTopics(site, ['a'])).get('a')!
    assert.deepEqual([saved.hasOnly(topicId), savedIn(site, { topicId: 'other' }).isEmpty], [true, true])
    await site.recreate('a')
    await saved.add(site.client)
    site.disk.crash()
    assert.deepEqual(
      (await saved.read()).map(({ logs }) => logs[0]!.endOffset),
      [5, 4],
    )
    assert.equal(saved.hasOnly(topicId), false)
    site.disk.makeDirectory(`${saved.path}.removed/left`)
    await saved.remove()
    assert.deepEqual([site.disk.list('/new/deep'), site.disk.afterWorstCrash().list('/new/deep')], [[], []])
    site.disk.crash()
    assert.equal(saved.isEmpty, true)
    await saved.remove()
  }),
)

test(
  'an unreadable manifest is an error, and no reason to remove anything',
  withSite(async (site) => {
    const saved = savedIn(site)
    site.disk.makeDirectory(`${saved.path}/2027-01-01T00-00-00Z`)
    await assert.rejects(saved.read(), /manifest.json is missing/)
    assert.equal(saved.hasOnly('any'), false)
    assert.ok(
      savedIn(site, { name: 'x'.repeat(249) })
        .path.split('/')
        .at(-1)!.length < 240,
    )
  }),
)

test(
  'a parent that cannot be fsynced fails the save, unless the user may not read it',
  withSite(async (site) => {
    await site.fill('a')
    const sync = site.disk.syncDirectory.bind(site.disk)
    const failRoot = (code: string) => {
      site.disk.syncDirectory = (path) => {
        if (path === '/') throw new DiskError(code, code)
        sync(path)
      }
    }
    await savedIn(site).add(site.client)
    failRoot('EACCES')
    await savedIn(site).add(site.client)
    failRoot('EIO')
    await assert.rejects(savedIn(site).add(site.client), /EIO/)
  }),
)

test(
  'a topic may not be deleted if its copy is partial, shorter than its log, or of another topic',
  withSite(async (site) => {
    const context = { ...site, request: {} }
    const save = async (name: string, afterwards = async () => {}) => {
      const saved = savedIn(site, { name })
      const add = saved.add.bind(saved)
      saved.add = (client) => add(client).then(afterwards)
      return await saveForDeletion(context, (await presentTopics(site, [name])).get(name)!, saved)
    }
    await site.fill('a', 'b', 'c', 'd')
    assert.equal(await save('a'), true)
    assert.equal(await save('b', () => liftAndAppend(site, 'b')), false)
    assert.equal(await save('c', () => site.recreate('c')), false)
    await site.fill('e')
    const replaced = (await presentTopics(site, ['e'])).get('e')!
    const saved = savedIn(site, { name: 'e' })
    const add = saved.add.bind(saved)
    saved.add = (client) => site.recreate('e').then(() => add(client))
    for (const _ of ['before the save', 'before the fence'])
      assert.equal(await saveForDeletion(context, replaced, saved), false)
    site.faults.on(Fetch, async (_, send) => {
      const response = await send()
      for (const { records } of response.responses.flatMap(({ partitions }) => partitions))
        records?.subarray(70, 71).fill(9)
      return response
    })
    await assert.rejects(save('d'), /Cannot save d-\d: /)
  }),
)

test(
  'the replaced offsets of a group are durable, in a file of its own, whatever its name',
  withSite(async (site) => {
    const context = { ...site, request: { saveTo: '/new/deep' } }
    const offsets = [{ topic: 'a', partition: 1, offset: 2 }]
    const paths = ['a/b.c', 'a b.c', 'x'.repeat(300)].map((groupId) => saveOffsets(context, { groupId, offsets }))
    const day = new Date(site.time.wallMs()).toISOString().slice(0, 10)
    assert.match(paths[0]!, new RegExp(`^/new/deep/a-b\\.c-\\w+-${day}T[\\w.-]+\\.csv$`))
    assert.deepEqual([new Set(paths).size, basename(paths[2]!).length <= 255], [3, true])
    assert.equal(`${site.disk.afterWorstCrash().readFile(paths[0]!)}`, 'a,1,2\n')
  }),
)

test(
  'a share group is saved as a durable backup of only the topics whose offsets are replaced',
  withSite(async (site) => {
    await site.fill('a', 'b')
    for (const topic of ['a', 'b']) await site.setOffsets('jobs', topic, [1, 2], { share: true })
    const group = { groupId: 'jobs', offsets: [{ topic: 'a', partition: 0, offset: 0 }] }
    const save = (saveTo: string) => saveShareGroup({ ...site, request: { saveTo } }, group)
    // The user has just created this directory, so its name is not durable yet.
    site.disk.makeDirectory('/new/deep')
    const path = await save('/new/deep')
    const directory = new BackupDirectory(site.disk.afterWorstCrash(), path)
    const { timeMs, selection, topics, groups } = directory.read(directory.ids()[0]!) as Backup
    const offsets = groups[0]!.offsets.map(({ topic, partition, offset }) => `${topic}${partition}=${offset}`)
    assert.deepEqual([selection, topics.length, offsets.sort()], [{ topic: ['a'] }, 1, ['a0=1', 'a1=2']])
    assert.deepEqual([groups[0]!.isShare, topics[0]!.partitions.map(({ endOffset }) => endOffset)], [true, [4, 4]])
    assert.ok(Math.abs(site.time.wallMs() - timeMs) < 1000)
    site.disk.failNext({ operation: 'rename', code: 'EIO' })
    await assert.rejects(save('/failing'), (error: Error) => {
      assert.match(error.message, /--save-to DIRECTORY$/)
      return error.cause instanceof DiskError
    })
    site.faults.reject(DescribeConfigs)
    await assert.rejects(savedIn(site).add(site.client), { message: 'planted' })
  }),
)

async function liftAndAppend(site: RestoreSite, name: string): Promise<void> {
  await alterSettings(site, { type: 'topic', name }, { 'max.message.bytes': null })
  await site.time.sleep(100)
  await site.append(name, [5000])
}
