import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { RegistryStore } from '@ottla/registry/store'
import { live } from '@ottla/registry/testing/entries.ts'
import { type Backup, encodeManifest } from '../manifest.ts'
import { dyingAt, withSite } from '../testing/restore-site.ts'

test(
  'a damaged _schemas makes only a restore of schemas partial',
  withSite(async (site) => {
    await using registry = new RegistryStore({ client: site.client, logger: SILENT_LOGGER })
    await registry.change(() => ({ entries: [live('a-value', 1)], result: null }), site)
    await site.fill('a', 'b')
    await site.commit('g', 'a0=1')
    const backup = site.directory.read(await site.backUp()) as Backup
    const topics = backup.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((one, at) => (topic.name === 'a' || at > 0 ? one : { ...one, damage: 'Bad' })),
    }))
    site.disk.replaceFile(`/backups/${backup.id}/manifest.json`, encodeManifest({ ...backup, topics }))
    const other = await site.otherCluster()
    const requests = [{ topic: ['a'] }, { topic: ['a'], exclude: ['_schemas'] }, { subject: ['*'] }, { group: ['g'] }]
    const damage = await Array.fromAsync(requests, async (request) => (await other.plan(request)).damage.join())
    assert.deepEqual(damage, ['_schemas-0: Bad', '', '_schemas-0: Bad', ''])
  }),
)

test(
  'a backup that lacks all schemas or some groups is partial for records with an id, and for a pattern of groups',
  withSite(async (site) => {
    await site.createTopic('_schemas', { partitions: 1 })
    await site.fill('plain')
    await site.setOffsets('g', 'plain', [1])
    await site.send('avro', [{ value: Buffer.of(0, 0, 0, 0, 20, 1) }])
    const backup = site.directory.read(await site.backUp()) as Backup
    const write = (change: Partial<Backup>) =>
      site.disk.replaceFile(`/backups/${backup.id}/manifest.json`, encodeManifest({ ...backup, ...change }))
    const [schemas, ...others] = backup.topics
    write({ topics: [{ ...schemas!, partitions: [{ ...schemas!.partitions[0]!, damage: 'Bad' }] }, ...others] })
    const other = await site.otherCluster()
    const requests = [{ topic: ['avro'] }, { topic: ['avro'], exclude: ['_schemas'] }, { topic: ['plain'] }]
    const damage = await Array.fromAsync(requests, async (request) => (await other.plan(request)).damage.join())
    assert.deepEqual(damage, ['_schemas-0: Bad', '', ''])
    write({ groupDamage: ['No coordinator'] })
    await assert.rejects(site.restore({ group: ['*'] }), /is partial: No coordinator\. .*--allow-partial$/)
    await site.restore({ group: ['g'] })
  }),
)

test(
  'an interrupted restore of only _schemas is finished, without the checks of a new one',
  withSite(async (site) => {
    await site.createTopic('_schemas', { partitions: 1 })
    await site.backUp()
    const other = await site.otherCluster()
    await assert.rejects(other.restore({}, { hook: dyingAt('IncrementalAlterConfigs', 3) }), /Killed/)
    await assert.rejects(other.restore({}, { hook: dyingAt('IncrementalAlterConfigs', 2) }), /Killed/)
    const { findings } = await other.restore({ advertise: { host: 'nowhere', port: 1 } })
    assert.deepEqual(findings.notes, [
      'An interrupted restore has copied the records, so this command only finishes it',
    ])
  }),
)

test(
  'the same restore cannot run twice at once, and a mirror of another link is named',
  withSite(async (site) => {
    await site.fill('a')
    await site.backUp()
    await site.deleteTopic('a')
    const other = await site.otherCluster()
    const seconds: Promise<unknown>[] = []
    const hook = async (api: string) => {
      if (api === 'DescribeMirrors' && seconds.length === 0)
        seconds.push(assert.rejects(other.restore({ listen: { host: 'operator', port: 1 } }), /already running/))
      await Promise.all(seconds)
    }
    await site.restore({}, { hook })
    assert.equal(seconds.length, 1)
    await alterSettings(
      { ...site, client: other.client },
      { type: 'link', name: 'old' },
      { 'bootstrap.servers': 'own:9092', topics: 'a' },
    )
    while (!(await other.contents()).startsWith('a')) await site.time.sleep(1000)
    await assert.rejects(other.plan(), /a: It is a mirror of the link old\. /)
  }),
)

import { alterSettings } from './cluster.ts'
