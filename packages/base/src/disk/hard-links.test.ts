import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { NodeDisk } from './node-disk.ts'

test('the names of one file have one id, and a file with one name has none', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-links-'))
  const disk = new NodeDisk()
  const at = (name: string) => join(directory.path, name)
  for (const name of ['a', 'b', 'single']) disk.replaceFile(at(name), Buffer.from('same'))
  for (const name of ['a', 'b']) disk.link(at(name), at(`${name}2`))
  const ids = ['a', 'a2', 'b', 'b2', 'single'].map((name) => disk.fileId(at(name)))
  assert.deepEqual([ids.map((id) => ids.indexOf(id)), ids[4]], [[0, 0, 2, 2, 4], null])
  assert.throws(() => disk.link(at('a'), at('b')), /Cannot link/)
  assert.throws(() => disk.fileId(at('missing')), /Cannot stat/)
})
