import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { continueResults, writeResults } from './results.ts'

const machine = { cpu: 'Some CPU', cores: 2, memoryBytes: 24e9, system: 'Linux 6 x64', fileSystem: 'ext4 on /dev/vda' }

test('a run continues the samples of the same machine, but not those of another or of a quick run', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-bench-'))
  const path = join(directory.path, 'samples.json')
  const results = continueResults(path, { machine, isQuick: false })
  results.rows['read: a'] = [{ name: 'Ottla', samples: [{ 'MB/s': 1 }], isWarm: true, failure: null }]
  writeResults(path, results)
  assert.deepEqual(continueResults(path, { machine, isQuick: false }), results)
  assert.throws(() => continueResults(path, { machine: { ...machine, cores: 4 }, isQuick: false }), /2 cores.*4 cores/)
  assert.throws(() => continueResults(path, { machine, isQuick: true }), /--quick/)
})
