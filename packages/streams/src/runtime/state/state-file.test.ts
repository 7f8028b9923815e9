import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openStateFile } from './state-file.ts'

test('a state directory has private permissions, is locked by one instance at a time, and reports a corrupt file', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-state-'))
  context.after(() => rmSync(directory, { recursive: true }))
  for (let start = 0; start < 2; start++) {
    const file = await openStateFile(directory, 'app')
    await assert.rejects(openStateFile(directory, 'app'), { code: 'state-directory', message: /another instance/ })
    ;(await openStateFile(directory, 'other')).close()
    assert.throws(() => file.prepare('SELECT json(?)').get('{'), { code: 'state-directory' })
    file.close()
  }
  if (process.platform !== 'win32') assert.equal(statSync(join(directory, 'app')).mode & 0o777, 0o700)
  writeFileSync(join(directory, 'app', 'state.sqlite'), 'This is not a database. '.repeat(100))
  await assert.rejects(openStateFile(directory, 'app'), { code: 'state-directory', message: /Delete the directory/ })
})
