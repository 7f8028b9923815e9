import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StreamsApp, tumbling } from '../index.ts'
import { textTopic } from '../testing/app-fixture.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

const OTHER = textTopic('other')

test('each option that has no effect is reported once, and the application runs', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const extra = [{ ttl: '1d' }] as unknown as []
    const words = app.stream(WORDS, { tombstones: 'yes' as never }).map(String, { backoff: '1s' })
    words
      .groupByKey()
      .window(tumbling('1s', { grace: 0 }))
      .count('counts', ...extra)
    for (const topic of [COUNTS, OTHER]) words.to(topic, ...extra)
    await fixture.send(['a'])
    const producer = { compression: 'gzip', transactionalId: 'mine' } as const
    await app.run({
      ...fixture.options(),
      until: 'caught-up',
      producer,
      topicConfigs: { 'retention.ms': '5', 'min.insync.replicas': '1' },
    })
    const expected = ['"tombstones"', '"backoff"', 'count() of windows', 'to()', '"transactionalId"', '"retention.ms"']
    const ignored = fixture.warnings.filter(({ code }) => code === 'OTTLA_IGNORED_OPTION')
    const found = ignored.map(({ message }) => expected.find((name) => message.includes(name)))
    assert.deepEqual([found, await fixture.output()], [expected, ['a=a']])
  }))
