import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Worker } from './worker.ts'

test('a test file that throws after its first test is an anomaly', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-worker-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const focus = join(directory, 'sample.test.ts')
  writeFileSync(focus, "import { test } from 'node:test'; test('t'); throw new Error('half loaded')")
  using worker = new Worker()
  const { anomalies } = await worker.run({ focus, seed: 1 })
  assert.match(anomalies.join(), /^test failed/)
})
