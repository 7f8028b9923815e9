import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import type { Settings, TopicBackup } from '../manifest.ts'
import { recordsOf, withSite } from '../testing/restore-site.ts'
import { exceededLimits } from './topic-plan.ts'

const DEFAULTS = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'retention.time.basis': 'timestamp',
  'segment.bytes': '10',
}

for (const [settings, limits] of [
  [{}, ''],
  [{ 'retention.ms': '50' }, ''],
  [{ 'retention.ms': '49' }, 'retention.ms'],
  [{ 'retention.ms': '0', 'retention.bytes': '0' }, 'retention.ms retention.bytes'],
  [{ 'retention.ms': '0', 'retention.time.basis': 'append' }, ''],
  [{ 'retention.ms': '0', 'retention.bytes': '0', 'cleanup.policy': 'compact' }, ''],
  [{ 'retention.bytes': '90' }, ''],
  [{ 'retention.bytes': '89', 'cleanup.policy': 'compact,delete' }, 'retention.bytes'],
] as [Settings, string][]) {
  test(`100 bytes, of which some are 50 ms old, with ${JSON.stringify(settings)} exceed: ${limits}`, () => {
    const segments = [null, 50, 90].map((oldestMs, at) => ({
      path: '',
      baseOffset: 0,
      endOffset: 0,
      bytes: at ? 40 : 20,
      oldestMs,
    }))
    const logs = [[], segments].map((some) => ({ startOffset: 0, endOffset: 0, segments: some }))
    const cluster = { defaults: new Map(Object.entries(DEFAULTS)), nowMs: 100 }
    assert.equal(exceededLimits({ stored: {} as TopicBackup, settings, logs }, cluster).join(' '), limits)
  })
}

test('the limits of the backup apply if the cluster reports no defaults', () => {
  const stored = { settings: { 'retention.ms': '5' }, inherited: DEFAULTS } as unknown as TopicBackup
  const segments = [{ path: '', baseOffset: 0, endOffset: 1, bytes: 1, oldestMs: 0 }]
  const topic = { stored, settings: {}, logs: [{ startOffset: 0, endOffset: 1, segments }] }
  assert.deepEqual(exceededLimits(topic, { defaults: new Map(), nowMs: 100 }), ['retention.ms'])
})

test(
  'records that would expire at once stop the restore, and the advice changes only their topic',
  withSite(async (site) => {
    const configs = { 'retention.ms': '60000', 'retention.time.basis': 'timestamp' }
    for (const name of ['old', 'young']) await site.createTopic(name, { configs })
    await site.send('old', [{ value: 'x', timestampMs: site.time.wallMs() - 59_000 }])
    await site.send('young', recordsOf('y'))
    await site.backUp()
    for (const name of ['old', 'young']) await site.deleteTopic(name)
    await assert.rejects(
      site.restore(),
      /^Error: Retention will delete restored records of old at once.*add --set old:retention.ms=-1$/,
    )
    const settings = [{ topic: 'young', name: 'retention.ms', value: '0' }]
    assert.match(
      (await site.plan({ settings })).findings.obstacles.join(),
      /of old, young at once.*add --set old:retention.ms=-1 --set young:retention.ms=-1$/,
    )
    const accepted = (await site.plan({ allowExpiry: true })).findings
    assert.deepEqual(
      [accepted.warnings, accepted.obstacles],
      [['Retention will delete restored records of old at once'], []],
    )
    const { findings } = await site.restore({ settings: [{ topic: 'old', name: 'retention.ms', value: '-1' }] })
    assert.deepEqual(findings.notes, ['old: retention.ms=-1 instead of 60000'])
    assert.deepEqual(
      [await site.settings('old'), await site.settings('young')],
      [{ ...configs, 'retention.ms': '-1' }, configs],
    )
  }),
)

test(
  '--set applies to all topics but _schemas, or to one by either name, and replaces an adjustment',
  withSite(async (site) => {
    for (const name of ['a', 'b', '_schemas']) await site.createTopic(name, { partitions: 1 })
    await site.backUp()
    const other = await site.otherCluster()
    const set = (topic: string | null) => [{ topic, name: 'retention.ms', value: '5' }]
    const { topics, findings } = await other.plan({ settings: set(null) })
    assert.deepEqual(
      topics.map(({ settings }) => settings['retention.ms']),
      ['-1', '5', '5'],
    )
    assert.deepEqual(findings.notes, ['a, b: retention.ms=5 instead of -1'])
    assert.match(findings.warnings.join(), /^_schemas: retention.ms=-1 becomes a setting of the topic[^,]*,[^,]*$/)
    for (const name of ['a', 'c'])
      assert.equal(
        (await other.plan({ topic: ['a'], as: 'c', settings: set(name) })).topics[0]!.settings['retention.ms'],
        '5',
      )
    const protecting = [{ topic: 'b', name: 'deletion.protection', value: 'true' }]
    const { notes } = (await other.plan({ settings: protecting })).findings
    assert.deepEqual(notes, ['b: deletion.protection=true instead of the default'])
    assert.equal((await other.plan({ topic: ['_schemas'], settings: set(null) })).topics.length, 1)
    await assert.rejects(other.plan({ settings: set('typo') }), /--set names typo, but no such topic is restored/)
  }),
)

test(
  'what the cluster would reject stops the plan, also for a topic that is to be replaced',
  withSite(async (site) => {
    await site.createTopic('a')
    await site.backUp()
    await assert.rejects(site.plan({ topic: ['a'], as: 'no spaces' }), { error: 'INVALID_TOPIC_EXCEPTION' })
    site.faults.on(CreateTopics, async (_, send) => {
      const response = await send()
      if (response.topics[0]!.name === 'banned') setError(response.topics[0], 'POLICY_VIOLATION')
      return response
    })
    await assert.rejects(site.plan({ topic: ['a'], as: 'banned' }), { error: 'POLICY_VIOLATION' })
    await site.deleteTopic('a')
    for (const _ of ['deleted', 'recreated']) {
      await assert.rejects(
        site.plan({ replicationFactor: 3 }),
        /"a".*\nStart more brokers, or add --replication-factor/,
      )
      const settings = [{ topic: null, name: 'retention.ms', value: 'long' }]
      await assert.rejects(site.plan({ settings }), /\nTo change a setting, add --set a:NAME=VALUE$/)
      assert.equal((await site.plan({ replicationFactor: 2 })).topics[0]!.replicationFactor, 2)
      await site.send('a', recordsOf('x'))
    }
  }),
)
