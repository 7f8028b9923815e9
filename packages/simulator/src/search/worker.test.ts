import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Worker } from './worker.ts'

function testFile(t: TestContext, source: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-worker-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'sample.test.ts')
  writeFileSync(path, `import { test } from 'node:test'\n${source}`)
  return path
}

test('reports an anomaly if a test file throws after declaring its first test', async (t) => {
  using worker = new Worker()
  const { anomalies } = await worker.run({ focus: testFile(t, "test('t'); throw new Error('half loaded')"), seed: 1 })
  assert.match(anomalies.join(), /^test failed/)
})

test('a replay reproduces a failure that does not report its seed', async (t) => {
  const source = `
    import { eachSeed } from '${import.meta.resolve('@ottla/base/testing/seeds.ts')}'
    test('t', () => eachSeed({ file: import.meta.url, count: 10 }, (seed) => {
      if (seed === 105) Promise.reject(new Error('unhandled'))
    }))`
  using worker = new Worker()
  const found = await worker.run({ focus: testFile(t, source), seed: 100 })
  const replayed = await worker.run(found.case, { isReplay: true })
  assert.deepEqual([found.anomalies.length, replayed.anomalies.length], [1, 1])
})
