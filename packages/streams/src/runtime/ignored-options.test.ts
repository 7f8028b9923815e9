/** An option that would be ignored is an error. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StreamsApp } from '../application.ts'
import { tumbling } from '../dsl/windows.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

test('a definition with an option that its operator lacks is rejected', () => {
  const extra = [{ ttl: '1d' }] as unknown as []
  const within = { before: 1, after: 1, afer: 2 }
  const joining = { within, grace: 0, combine: String }
  const cases: [define: (app: StreamsApp) => unknown, expected: RegExp][] = [
    [(app) => app.stream(WORDS, { tombstones: 'yes' as never }), /"tombstones" of stream\(\) must be true or false/],
    [(app) => app.stream(WORDS).to(COUNTS, ...extra), /to\(\) takes 1 argument, and has no options/],
    [
      (app) =>
        app
          .stream(WORDS)
          .groupByKey()
          .window(tumbling('1s', { grace: 0 }))
          .count('n', ...extra),
      /count\(\) of windows takes/,
    ],
    [(app) => app.stream(WORDS).join('j', app.stream(COUNTS), joining), /"within" of "j" .* did you mean "after"/],
  ]
  for (const [define, expected] of cases) assert.throws(() => define(new StreamsApp({ id: 'app' })), expected)
})

test('a run with an unknown option is rejected, and one that is undefined counts as omitted', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    app.stream(WORDS, { tombstone: undefined } as object).to(COUNTS)
    assert.throws(() => app.test({ partitions: { wrods: 2 } }), /"wrods", which is not an input/)
    await fixture.send(['a'])
    const run = (options: object) => app.run({ ...fixture.options(), until: 'caught-up', ...options })
    await assert.rejects(run({ standby: 1 }), /did you mean "standbys"/)
    await assert.rejects(run({ producer: { compresion: 'gzip' } }), /did you mean "compression"/)
    await assert.rejects(run({ producer: { transactionalId: 'mine' } }), /Cannot set "transactionalId"/)
    await run({ standby: undefined, producer: { compression: 'gzip', transactionalId: undefined } })
    assert.deepEqual(await fixture.output(), ['a=a'])
  }))
