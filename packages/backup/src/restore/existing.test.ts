import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { type RestoreSite, recordsOf, withSite } from '../testing/restore-site.ts'
import { type Facts, verdictOf } from './existing.ts'

const NEW: Facts = { history: 'none', link: null, looksAutoCreated: true, isProtected: false }

for (const [facts, request, verdict] of [
  [{}, {}, 'replace'],
  [{}, { untilMs: 1 }, 'replace'],
  [{}, { as: 'b', merge: true }, 'taken'],
  [{ looksAutoCreated: false }, {}, 'foreign'],
  [{ looksAutoCreated: false }, { merge: true }, 'replace'],
  [{ isProtected: true }, { merge: true }, 'protected'],
  [{ link: 'old' }, { merge: true }, 'mirror'],
  [{ history: 'same' }, { merge: true }, 'live'],
  [{ history: 'shared' }, { merge: true }, 'live'],
  [{ history: 'whole' }, { merge: true }, 'keep'],
  [{ history: 'whole' }, { untilMs: 1 }, 'live'],
] as const) {
  test(`a topic with ${JSON.stringify(facts)} and ${JSON.stringify(request)}: ${verdict}`, () => {
    assert.equal(verdictOf({ ...NEW, ...facts }, request), verdict)
  })
}

async function backedUp(site: RestoreSite): Promise<string> {
  await site.createTopic('a')
  await site.send('a', recordsOf('1:a 1:b 1:c'))
  return await site.backUp()
}

test(
  'a live topic gets the options that leave it alone, and no advice to delete it',
  withSite(async (site) => {
    await backedUp(site)
    await assert.rejects(site.plan({ merge: true }), (error: Error & { error: string }) => {
      assert.match(
        error.message,
        /^The topic exists already.*\na: This is the live topic.*--topic a --as NAME.*--group.*--subject/s,
      )
      assert.doesNotMatch(error.message, /delet/i)
      return error.error === 'TOPIC_ALREADY_EXISTS'
    })
    await site.createTopic('b')
    await assert.rejects(site.plan({ topic: ['a'], as: 'b' }), /\nb: Choose another name for --as$/)
  }),
)

test(
  'a restored topic is not taken for a recreated one, so that no run appends its records again',
  withSite(async (site) => {
    await backedUp(site)
    await site.deleteTopic('a')
    await site.restore()
    const { topics, link, findings } = await site.restore({ merge: true })
    assert.deepEqual([topics, link, findings.notes], [[], null, ['a: It was restored already, and stays as it is']])
    await deleteRecords(site.client, [{ topic: 'a', partition: 1, beforeOffset: 1 }])
    await assert.rejects(site.plan({ merge: true }), /a: This is the live topic/)
    assert.equal(await site.values('a'), 'b c')
  }),
)

test(
  'a topic that was restored up to a time is live',
  withSite(async (site) => {
    await site.createTopic('a', { partitions: 1 })
    await site.send('a', recordsOf('a@1000 b@2000 c@3000 d@4000'))
    await site.backUp()
    await site.deleteTopic('a')
    await site.restore({ untilMs: 1500 })
    await assert.rejects(site.plan(), /a: This is the live topic/)
  }),
)

test(
  'a topic that has other records since its restore does not pass for a later backup, nor gets its offsets',
  withSite(async (site) => {
    await site.createTopic('a')
    await site.send('a', recordsOf('0:a 1:b 1:c'))
    const backup = await site.backUp()
    await site.send('a', recordsOf('1:d'))
    await site.backUp()
    await site.send('a', recordsOf('1:e 1:f'))
    await site.setOffsets('early', 'a', [1, 2])
    await site.setOffsets('late', 'a', [1, 5])
    await site.backUp()
    await site.deleteTopic('a')
    await site.restore({ backup })
    await assert.rejects(site.plan({ backup: site.directory.ids()[1]! }), /a: This is the live topic/)
    await site.send('a', recordsOf('1:x 1:y 1:z'))
    await assert.rejects(site.plan(), /a: This is the live topic/)
    await assert.rejects(site.restore({ group: ['late'] }), /refer to other records .*: a\. /)
    await site.restore({ group: ['early'] })
    assert.deepEqual([await site.offsets('early'), await site.offsets('late')], ['a0=1 a1=2', ''])
    assert.deepEqual((await site.plan({ backup })).topics, [])
  }),
)

test(
  'a topic with settings, with deleted records, or of another cluster needs --merge',
  withSite(async (site) => {
    await backedUp(site)
    const staging = await site.otherCluster()
    await staging.send('a', recordsOf('own'))
    const refusal = /a: It is another topic of that name.*--topic a --as NAME.*add --merge$/
    await assert.rejects(staging.plan(), refusal)
    await site.deleteTopic('a')
    await site.createTopic('a')
    await site.send('a', recordsOf('1:x 1:y'))
    await deleteRecords(site.client, [{ topic: 'a', partition: 1, beforeOffset: 1 }])
    await assert.rejects(site.plan(), refusal)
    await site.deleteTopic('a')
    await site.createTopic('a', { partitions: 3, configs: { 'max.message.bytes': '900' } })
    await site.send('a', recordsOf('2:z'))
    await assert.rejects(site.plan(), refusal)
    const { findings } = await site.restore({ merge: true })
    assert.equal(findings.notes[1], "a: The backup's settings replace max.message.bytes=900")
    assert.deepEqual([await site.values('a'), await site.settings('a')], ['z | a b c', {}])
    await staging.deleteTopic('a')
    await staging.createTopic('a', { configs: { 'deletion.protection': 'true' } })
    await assert.rejects(staging.plan({ merge: true }), /has deletion.protection. To restore beside it/)
  }),
)

test(
  'if the newest backup has the recreated topic, the refusal names the last one of the deleted topic',
  withSite(async (site) => {
    const backup = await backedUp(site)
    await site.deleteTopic('a')
    await site.send('a', recordsOf('new'))
    await site.backUp()
    await assert.rejects(site.plan(), new RegExp(`For the earlier records, add --backup ${backup}$`))
    await site.restore({ backup })
    assert.equal(await site.values('a'), 'new | a b c')
  }),
)

test(
  'an empty topic that was restored stays as it is, unlike another one of its name',
  withSite(async (site) => {
    for (const name of ['a', 'b']) await site.createTopic(name)
    await site.send('b', recordsOf('1:x 1:y'))
    await deleteRecords(site.client, [{ topic: 'b', partition: 1, beforeOffset: 2 }])
    await site.backUp()
    const staging = await site.otherCluster()
    await staging.createTopic('a')
    await assert.rejects(staging.plan({ topic: ['a'] }), /add --merge$/)
    await staging.send('a', recordsOf('0:own 1:own'))
    await assert.rejects(staging.plan({ topic: ['a'] }), /add --merge$/)
    await staging.deleteTopic('a')
    await staging.restore({ replicationFactor: 1 })
    await staging.send('b', recordsOf('1:z'))
    const { topics, findings } = await staging.restore({ replicationFactor: 1 })
    const notes = ['a', 'b'].map((name) => `${name}: It was restored already, and stays as it is`)
    assert.deepEqual([topics, findings.notes, await staging.values('b')], [[], notes, 'z'])
  }),
)
