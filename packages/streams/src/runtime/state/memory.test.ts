import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StreamsApp } from '../../index.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../../testing/runtime-fixture.ts'

test('a cached value does not retain a larger backing buffer after a commit', async () => {
  await RuntimeFixture.run(async (fixture) => {
    const large = Buffer.alloc(100_000, 'abcdefg')
    const views = [0, 1, 2, 3, 100].map((length) => large.subarray(0, length))
    let cached: Buffer[] = []
    const add = (accumulator: Buffer[]): Buffer[] => {
      cached = accumulator
      return views
    }
    const app = new StreamsApp({ id: 'app' })
    const table = app
      .stream(WORDS)
      .groupByKey()
      .aggregate('views', { start: (): Buffer[] => [], add })
    table.updates().map(String).to(COUNTS)
    const running = await app.start(fixture.options())
    for (const count of [1, 2]) {
      await fixture.send(['a'])
      await fixture.untilOutput(count)
    }
    await running.close()
    assert.deepEqual(cached, views)
    for (const bytes of cached) assert.equal(bytes.buffer.byteLength, bytes.length)
  })
})
