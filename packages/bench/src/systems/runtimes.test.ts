import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { newestJdk } from './runtimes.ts'

test('chooses the JDK with the highest version, and no runtime without a compiler', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-bench-'))
  const homeOf = (version: string, program = 'javac'): string => {
    const home = join(directory.path, version)
    mkdirSync(join(home, 'bin'), { recursive: true })
    writeFileSync(join(home, 'bin', program), '')
    writeFileSync(join(home, 'release'), `IMPLEMENTOR="Some"\nJAVA_VERSION="${version}"\n`)
    return home
  }
  const newest = homeOf('25.0.3')
  assert.equal(newestJdk([homeOf('9.0.4'), newest, homeOf('17.0.15'), homeOf('26', 'java'), directory.path]), newest)
  assert.equal(newestJdk([directory.path]), null)
})
