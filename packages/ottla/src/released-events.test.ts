/** A listener of events does not suppress the process warnings. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { StreamsApp, tumbling } from '@ottla/streams'
import { RuntimeFixture, WORDS } from '@ottla/streams/testing/runtime-fixture.ts'

/** Collects the process warnings, instead of printing them, until the test ends. */
function warningsOf(t: TestContext): string[] {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (message: string, type: string, code: string) => {
    if (type === 'OttlaWarning') warnings.push(`${code} ${message}`)
  })
  return warnings
}

test('a streams application with a listener reports a quiet input as a process warning', (t) =>
  RuntimeFixture.run(
    async (fixture) => {
      const warnings = warningsOf(t)
      const app = new StreamsApp({ id: 'app' })
      app
        .stream(WORDS)
        .groupByKey()
        .window(tumbling('1s', { grace: 0 }))
        .count('counts')
        .final()
        .forEach(() => {})
      await fixture.send(['a'])
      const { warn: _, ...options } = fixture.options()
      await using running = await app.start({
        ...options,
        commitIntervalMs: 5000,
      })
      await fixture.broker.time.sleep(370_000)
      await running.close()
      assert.equal(warnings.length, 1, warnings.join('\n'))
      assert.match(warnings[0]!, /^OTTLA_NO_LATER_RECORDS app: A window or timer of "counts" is overdue/)
      const types = new Set<string>(fixture.events.map(({ type }) => type))
      assert.ok(types.has('assigned'))
    },
    { withinMs: 500_000 },
  ))
