import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { succeed } from '../support/processes.ts'
import { changedFiles, nearestTests } from './changed-files.ts'

const LOG = 'packages/a/src/log/log.ts'
const INDEX = 'packages/a/src/index.ts'
const NO_PRODUCT = ['packages/a/src/log/log.test.ts', 'packages/a/src/testing/x.ts', 'packages/bench/src/x.ts', 'x.ts']
const ENV = { GIT_CONFIG_GLOBAL: '/dev/null', EMAIL: 'test@example.com', GIT_AUTHOR_NAME: 't', GIT_COMMITTER_NAME: 't' }

test('finds the product lines that a range has written, at their places in the working tree', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-changed-'))
  const root = directory.path
  const git = (...args: string[]) => succeed('git', args, { cwd: root, env: ENV })
  const write = (path: string, ...lines: string[]): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${lines.join('\n')}\n`)
  }
  const commit = async (): Promise<void> => {
    await git('add', '.')
    await git('commit', '--message', 'change')
  }
  const linesOf = async (range: string, ...paths: string[]) => {
    const files = await changedFiles(range, { root, paths, testFiles: [] })
    return Object.fromEntries(files.map(({ path, lines }) => [path, [...lines]]))
  }
  await git('init')
  write(LOG, 'old', 'replaced', 'old too')
  write('packages/a/src/deleted.ts', 'gone')
  await commit()
  write(LOG, 'old', 'first', 'old too')
  for (const path of NO_PRODUCT) write(path, 'first')
  await git('rm', 'packages/a/src/deleted.ts')
  await commit()
  write(LOG, 'second', 'old', 'first', 'old too')
  write(INDEX, 'second')
  await commit()
  write(LOG, 'second', 'old', 'first', 'old too', 'uncommitted')

  assert.deepEqual(await linesOf('HEAD~2..HEAD~1'), { [LOG]: [2] })
  assert.deepEqual(await linesOf('HEAD~2..'), { [INDEX]: [0], [LOG]: [0, 2] })
  assert.deepEqual(await linesOf('HEAD~2', 'packages/a/src/log'), { [LOG]: [0, 2, 4] })
  assert.deepEqual(await linesOf('HEAD'), { [LOG]: [4] })
  await assert.rejects(linesOf('mistyped'), /bad revision/)

  // The file and a test that changed with it move twice, to different folders.
  await git('checkout', '--', LOG)
  for (const [from, to] of [
    ['log', 'x'],
    ['x', 'y'],
  ]) {
    mkdirSync(join(root, `packages/a/src/${to}/tests`), { recursive: true })
    await git('mv', `packages/a/src/${from}/log.ts`, `packages/a/src/${to}/`)
    await git('mv', `packages/a/src/${from}/${from === 'x' ? 'tests/' : ''}log.test.ts`, `packages/a/src/${to}/tests/`)
    await commit()
  }
  const tests = ['packages/a/src/y/tests/log.test.ts']
  assert.deepEqual(await changedFiles('HEAD~4..HEAD~3', { root, paths: [], testFiles: tests }), [
    { path: 'packages/a/src/y/log.ts', lines: new Set([2]), tests },
  ])
})

test('the nearest tests are a file’s own, those of its folder, and those of its package that changed with it', () => {
  const testFiles = ['a/src/far', 'a/src/log/a', 'a/src/log/b', 'a/src/log/log', 'a/src/near', 'a/src/other', 'b/src/b']
  const pathOf = (name: string): string => `packages/${name}.test.ts`
  const commits = [
    [LOG, ...['a/src/far', 'a/src/log/b', 'b/src/b'].map(pathOf)],
    [LOG, pathOf('a/src/near')],
    [INDEX, pathOf('a/src/other')],
  ]
  assert.deepEqual(
    nearestTests(LOG, { testFiles: testFiles.map(pathOf), commits }),
    ['a/src/log/log', 'a/src/log/b', 'a/src/log/a', 'a/src/near', 'a/src/far'].map(pathOf),
  )
  const endToEnd = ['tests/e2e/a/log.test.ts', 'tests/e2e/b/log.test.ts']
  assert.deepEqual(nearestTests(LOG, { testFiles: endToEnd, commits: [[LOG, ...endToEnd]] }), [endToEnd[0]])
})
