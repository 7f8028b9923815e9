import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { TopicDefinition } from '../manifest.ts'
import { type RestoreSite, withSite } from '../testing/restore-site.ts'
import { alterSettings, presentTopics } from './cluster.ts'
import { saveForDeletion } from './replacement.ts'
import { SavedRecords } from './saved-records.ts'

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
    site.faults.on(Fetch, async (_, send) => {
      const response = await send()
      for (const { records } of response.responses.flatMap(({ partitions }) => partitions))
        records?.subarray(70, 71).fill(9)
      return response
    })
    await assert.rejects(save('d'), /Cannot save d-\d: /)
  }),
)

async function liftAndAppend(site: RestoreSite, name: string): Promise<void> {
  await alterSettings(site, { type: 'topic', name }, { 'max.message.bytes': null })
  await site.time.sleep(100)
  await site.append(name, [5000])
}
