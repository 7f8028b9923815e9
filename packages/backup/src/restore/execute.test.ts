import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords, listConfigResources } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { dyingAt, type RestoreSite, recordsOf, withSite } from '../testing/restore-site.ts'

async function backedUp(site: RestoreSite): Promise<string> {
  await site.createTopic('a', { configs: { 'max.message.bytes': '5000' } })
  await site.send('a', recordsOf('0:a@1000 0:b@2000 0:c@3000 1:d@1000 1:e@3000'))
  await site.setOffsets('g', 'a', [3, 1])
  return await site.backUp()
}

async function deleted(site: RestoreSite): Promise<string> {
  const id = await backedUp(site)
  await site.deleteTopic('a')
  return id
}

test(
  'another cluster gets the records at their offsets, the settings and the groups',
  withSite(async (site) => {
    await backedUp(site)
    await site.createTopic('b', { configs: { 'cleanup.policy': 'compact', 'deletion.protection': 'true' } })
    await site.createTopic('emptied', { partitions: 1 })
    await site.send('emptied', recordsOf('x y'))
    await using producer = new Producer(site.client, { transactionalId: 'shop' })
    const aborted = producer.transaction(async (transaction) => {
      await transaction.send('a', { partition: 0, value: 'aborted' })
      throw new Error('Abort')
    })
    await assert.rejects(aborted, /Abort/)
    await producer.transaction((transaction) => transaction.send('a', { partition: 0, value: 'committed' }))
    await deleteRecords(site.client, [
      { topic: 'a', partition: 1, beforeOffset: 1 },
      { topic: 'emptied', partition: 0, beforeOffset: 2 },
    ])
    const backup = await site.backUp()
    const other = await site.otherCluster()
    const steps = new Map<string, number>()
    await other.restore({ backup }, { onProgress: (step, share) => steps.set(step, share) })
    assert.deepEqual(
      [...steps],
      [
        ['Verifying', 1],
        ['Copying', 1],
      ],
    )
    assert.deepEqual(await other.rows('a'), await site.rows('a'))
    assert.equal(await other.offsets('g'), 'a0=3 a1=1')
    assert.deepEqual(await other.settings('a'), { 'max.message.bytes': '5000', 'retention.ms': '-1' })
    assert.equal((await other.settings('b'))['deletion.protection'], 'true')
    await other.send('emptied', recordsOf('z'))
    assert.deepEqual(
      (await other.rows('emptied')).map(({ offset }) => offset),
      [3],
    )
  }),
)

test(
  '--as and --until restore the state of a time beside the live topic, and move no group',
  withSite(async (site) => {
    await backedUp(site)
    await using producer = new Producer(site.client)
    await producer.sendBatch('a', recordsOf('1:f@1000'))
    await site.createTopic('b', { partitions: 1 })
    await producer.sendBatch('b', recordsOf('x@1000 y@2000 z@3000'))
    await site.backUp()
    const backup = await site.backUp()
    const plan = await site.restore({ topic: ['a'], as: 'copy', untilMs: 2500, backup })
    assert.deepEqual([await site.values('copy'), await site.values('a')], ['a b | d', 'a b c | d e f'])
    assert.deepEqual([plan.groups, await site.offsets('g')], [[], 'a0=3 a1=1'])
    assert.match(plan.findings.warnings.join(), /^a: 1 of the records that --until leaves out have earlier timestamps/)
    await site.restore({ topic: ['b'], as: 'other', untilMs: 2500, backup })
    await site.send('other', recordsOf('new'))
    assert.equal(await site.values('other'), 'x y new')
    await assert.rejects(site.plan({ as: 'both' }), /--as needs exactly one topic, but these are selected: a, b/)
  }),
)

test(
  '--until moves an offset beyond the cut to the end of the restored partition',
  withSite(async (site) => {
    await deleted(site)
    await site.restore({ untilMs: 2500 })
    assert.deepEqual([await site.values('a'), await site.offsets('g')], ['a b | d', 'a0=2 a1=1'])
  }),
)

test(
  'a topic that a producer creates after the plan keeps its records, and the next run appends them',
  withSite(async (site) => {
    await deleted(site)
    const meanwhile = () => site.send('a', recordsOf('new'))
    await assert.rejects(site.restore({}, { meanwhile }), {
      error: 'TOPIC_ALREADY_EXISTS',
      message: /created a meanwhile/,
    })
    assert.deepEqual([await site.values('a'), await site.contents()], ['new', 'a'])
    await site.restore()
    assert.equal(await site.values('a'), 'a b c new | d e')
  }),
)

test(
  'a lost response to the creation of a mirror does not fail the restore',
  withSite(async (site) => {
    await deleted(site)
    await site.restore({}, { meanwhile: () => site.faults.loseResponse(CreateTopics) })
    assert.equal(await site.values('a'), 'a b c | d e')
  }),
)

test(
  'an obstacle, a damaged file and Ctrl-C leave no topic and no link',
  withSite(async (site) => {
    const id = await deleted(site)
    await assert.rejects(
      site.restore({ advertise: { host: 'nowhere', port: 1 } }),
      /cannot connect.* at nowhere:1.*--listen/,
    )
    const stop = new AbortController()
    const onProgress = (step: string) => step === 'Copying' && stop.abort(new Error('Interrupted'))
    await assert.rejects(site.restore({}, { signal: stop.signal, onProgress }), { message: 'Interrupted' })
    const path = `/backups/${id}/a-1/${'0'.repeat(20)}.log`
    const bytes = site.disk.readFile(path)
    site.disk.replaceFile(path, bytes.with(-1, 9))
    await assert.rejects(site.restore(), /a-1.0+\.log is damaged/)
    site.disk.remove(path)
    await assert.rejects(site.plan(), /a-1.0+\.log is missing/)
    assert.equal(await site.contents(), '')
  }),
)

test(
  'a copy that makes no progress fails after a minute, and names the partition',
  withSite(async (site) => {
    await deleted(site)
    site.faults.reject(Fetch, (_, address) => address.startsWith('operator'))
    const startMs = site.time.monotonicMs()
    await assert.rejects(site.restore(), /Cannot copy a-\d: /)
    assert.equal(Math.floor((site.time.monotonicMs() - startMs) / 30_000), 2)
    assert.equal(await site.contents(), '')
  }),
)

for (const [changes, moment] of [
  [2, 'during the copy'],
  [3, 'before the promotion'],
  [4, 'after the promotion'],
] as const) {
  test(
    `the same restore completes after it has lost the cluster ${moment}`,
    withSite(async (site) => {
      await deleted(site)
      await assert.rejects(
        site.restore({}, { hook: dyingAt('IncrementalAlterConfigs', changes) }),
        /All records were copied/,
      )
      if (changes === 4) await site.send('a', recordsOf('1:new'))
      // A backup in between must not take an incomplete topic for the newest state.
      await site.time.sleep(1000)
      assert.equal((await site.create()).backup.topics.length, changes === 4 ? 1 : 0)
      const { isCopied } = await site.restore({ topic: ['a'] })
      assert.equal(isCopied, changes > 2)
      assert.equal(await site.values('a'), `a b c | d e${changes === 4 ? ' new' : ''}`)
      assert.deepEqual(
        [await site.offsets('g'), await site.settings('a')],
        ['a0=3 a1=1', { 'max.message.bytes': '5000' }],
      )
    }),
  )
}

test(
  'another command leaves the mirrors of an interrupted restore alone',
  withSite(async (site) => {
    const id = await deleted(site)
    await assert.rejects(
      site.restore({}, { hook: dyingAt('DescribeMirrors') }),
      /Cannot undo the restore.*\nRun the same/,
    )
    await assert.rejects(site.plan({ untilMs: 2500 }), new RegExp(`a: Another restore is running.*--backup ${id}`))
  }),
)

test(
  'a command with a relative time completes after a kill, and another name is another restore',
  withSite(async (site) => {
    await backedUp(site)
    const request = { topic: ['a'], as: 'copy', untilMs: 2500 }
    await assert.rejects(site.restore(request, { hook: dyingAt('IncrementalAlterConfigs', 3) }), /Killed/)
    assert.equal((await site.plan({ ...request, as: 'other' })).isCopied, false)
    await site.restore({ ...request, untilMs: 2600 })
    assert.equal(await site.values('copy'), 'a b | d')
  }),
)

test(
  'a topic that was created again does not pass for that of an interrupted restore',
  withSite(async (site) => {
    await deleted(site)
    await assert.rejects(site.restore({}, { hook: dyingAt('IncrementalAlterConfigs', 4) }))
    await site.deleteTopic('a')
    await assert.rejects(site.plan(), /copied a, which has been deleted since.*ottla link delete/)
    await site.createTopic('a')
    await assert.rejects(site.plan(), /among a, which has been deleted since.*ottla link delete/)
  }),
)

test(
  'a user who may not delete the link any more is told so, and the topics are restored',
  withSite(async (site) => {
    await deleted(site)
    let count = 0
    const hook = (api: string) =>
      api === 'IncrementalAlterConfigs' && ++count === 4 && site.deny('alterConfigs cluster')
    const { problems } = await site.execute({}, { hook })
    const [link] = await listConfigResources(site.client, 'link')
    assert.match(problems.join(), new RegExp(`"ottla link delete ${link}" as a super user$`))
    assert.equal(await site.values('a'), 'a b c | d e')
  }),
)
