import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'

/** Creates a directory with an application that prints a word. Each run starts a separate process. */
function installed(context: TestContext) {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'ottla-code-cache-')))
  context.after(() => rmSync(directory, { recursive: true }))
  const [program, cache] = [join(directory, 'program.cjs'), join(directory, 'cache')]
  const write = (word: string) => writeFileSync(program, `function word() { return '${word}' }\nconsole.log(word())`)
  const script = `import(process.argv[1]).then(({ useCodeCache }) => {
    useCodeCache(process.argv[2], process.argv[3])
    require(process.argv[4])
  })`
  const args = ['-e', script, import.meta.resolve('./code-cache.ts'), directory, cache, program]
  const run = () => execFileSync(process.execPath, args, { encoding: 'utf8' }).trim()
  write('one')
  return { run, write, cache, cacheFile: () => join(cache, readdirSync(cache)[0]!) }
}

test('reuses the code cache, and invalidates it on a source change of the same length', (context) => {
  const { run, write, cacheFile } = installed(context)
  assert.equal(run(), 'one')
  const { ino } = statSync(cacheFile())
  assert.deepEqual([run(), statSync(cacheFile()).ino], ['one', ino])
  write('two')
  assert.equal(run(), 'two')
})

test('a corrupt or empty code cache is recreated', (context) => {
  const { run, cacheFile } = installed(context)
  run()
  const whole = readFileSync(cacheFile())
  const changed = Buffer.from(whole.toString('latin1').replace('one', 'owe'), 'latin1')
  assert.notDeepEqual(changed, whole)
  for (const damaged of [changed, Buffer.alloc(0)]) {
    writeFileSync(cacheFile(), damaged)
    assert.equal(run(), 'one')
    assert.notDeepEqual(readFileSync(cacheFile()), damaged)
  }
})

test('an application runs even if the cache cannot be written', (context) => {
  const { run, cache } = installed(context)
  writeFileSync(cache, 'a file is in the way')
  assert.equal(run(), 'one')
})
