/** Finds the lines of product code that a range of commits has changed, and the tests that are nearest to each file. */
import { posix } from 'node:path'
import { succeed } from '../support/processes.ts'

export interface ChangedFile {
  readonly path: string
  /** The lines of the working tree's file that the range has written last. They start at 0. */
  readonly lines: ReadonlySet<number>
  /** The nearest comes first. */
  readonly tests: readonly string[]
}

export interface ChangeOptions {
  readonly root: string
  /** Files and folders, relative to `root`. If there are none, all product code counts. */
  readonly paths: readonly string[]
  /** The test files that may be run. */
  readonly testFiles: readonly string[]
}

const PRODUCT = /^packages\/(?!simulator\/|bench\/)[^/]+\/src\/(?!(.*\/)?testing\/).*(?<!\.test|\.d)\.ts$/
/** The most tests outside a file's folder. Each one runs once in full, to learn what it reaches. */
const OTHER_TESTS_MAX = 8
const UNCOMMITTED = '0'.repeat(40)

export function isProductCode(path: string): boolean {
  return PRODUCT.test(path)
}

/** `range` is `FROM..TO`, or `FROM` for all later commits and the uncommitted changes of tracked files. */
export async function changedFiles(range: string, { root, paths, testFiles }: ChangeOptions): Promise<ChangedFile[]> {
  const git = async (...args: string[]) => `${(await succeed('git', args, { cwd: root })).output}`
  const [from, to] = range.split('..') as [string, string?]
  const log = await git('log', '--format=%x00%H', '--name-only', `${from}..${to ?? ''}`, '--')
  const uncommitted = to === undefined ? `\0${UNCOMMITTED}\n${await git('diff', '--name-only', 'HEAD')}` : ''
  const entries = (log + uncommitted).split('\0').map((entry) => entry.split('\n').filter(Boolean))
  const currentPath = currentPaths(await git('log', '--format=', '--name-status', '--diff-filter=R', `${from}..`, '--'))
  const commits = new Map(entries.map(([commit, ...files]) => [commit, files.map(currentPath)]))
  const candidates = (await git('diff', '--name-only', '--diff-filter=d', from, '--', ...paths)).split('\n')
  const files = await Array.fromAsync(candidates.filter(isProductCode), async (path) => {
    const blamed = (await git('blame', '--porcelain', `^${from}`, '--', path)).matchAll(/^([\da-f]{40}) \d+ (\d+)/gm)
    const lines = new Set(blamed.filter(([, commit]) => commits.has(commit)).map(([, , line]) => Number(line) - 1))
    return { path, lines, tests: nearestTests(path, { testFiles, commits: [...commits.values()] }) }
  })
  return files.filter(({ lines }) => lines.size > 0)
}

/** Returns a function that follows the renames of a log, whose newest commit is first. */
function currentPaths(log: string): (path: string) => string {
  const renamed = new Map<string, string>()
  for (const [, old, next] of log.matchAll(/^R\d+\t(.+)\t(.+)$/gm)) renamed.set(old!, renamed.get(next!) ?? next!)
  return (path) => renamed.get(path) ?? path
}

/**
 * Returns the file's own tests, those of its folder, and those of its package that were changed together with it. A
 * shared commit counts less the more files it has. The tests in `tests/e2e/PACKAGE` belong to the package.
 */
export function nearestTests(
  path: string,
  { testFiles, commits }: { testFiles: readonly string[]; commits: readonly (readonly string[])[] },
): string[] {
  const shared = commits.filter((files) => files.includes(path))
  const affinityOf = (test: string): number =>
    test.startsWith(path.replace(/ts$/, ''))
      ? Number.MAX_VALUE
      : shared.reduce((sum, files) => sum + (files.includes(test) ? 1 / files.length : 0), 0)
  const name = path.split('/')[1]
  const ranked = testFiles
    .filter((test) => test.startsWith(`packages/${name}/`) || test.startsWith(`tests/e2e/${name}/`))
    .toSorted((a, b) => affinityOf(b) - affinityOf(a))
  const isBeside = (test: string): boolean => posix.dirname(test) === posix.dirname(path)
  const others = ranked.filter((test) => !isBeside(test) && affinityOf(test) > 0)
  return [...ranked.filter(isBeside), ...others.slice(0, OTHER_TESTS_MAX)]
}
