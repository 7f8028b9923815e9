import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'node:test'
import { LISTS } from './main.ts'
import { INTEROP_PROGRAMS } from './programs.ts'

const ROOT = join(import.meta.dirname, '../..')
const TESTS = join(ROOT, 'tests')
const IMPORT = /\b(?:from |import ?\(?)'(\.[^']+)'/g
/** Matches a string that ends with the name of a source file, such as the path of a child process. */
const FILE_NAME = /['/]([\w-]+\.ts)['`]/g

/** Returns the entry points: files that no other one starts, and that check `import.meta.main` or are not imported. */
function entryPoints(): string[] {
  // The folder mutation/ has its own command.
  const paths = globSync('**/*.ts', { cwd: TESTS, exclude: ['**/node_modules', 'mutation'] })
  const [imported, started, mains] = [new Set<string>(), new Set<string>(), new Set<string>()]
  for (const path of paths) {
    const code = readFileSync(join(TESTS, path), 'utf8').replaceAll(/^\s*(?:\/\*|\*|\/\/).*$/gm, '')
    for (const [, target] of code.matchAll(IMPORT)) imported.add(join(dirname(path), target!))
    for (const [, name] of code.replaceAll(/from '.*'/g, '').matchAll(FILE_NAME)) started.add(name!)
    if (code.includes('import.meta.main')) mains.add(path)
  }
  // The folder support/ is excluded: the packages' tests use it too, and the paths of some of its child processes are
  // computed.
  const candidates = paths.filter((path) => !path.endsWith('.test.ts') && !path.startsWith('support/'))
  return candidates.filter((path) => !started.has(basename(path)) && (mains.has(path) || !imported.has(path)))
}

function runner(...args: string[]) {
  return spawnSync(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args], { encoding: 'utf8' })
}

test('every entry point in tests/ is in exactly one list, under a unique name', () => {
  const programs = Object.values(LISTS).flat()
  assert.deepEqual(programs.map(({ path }) => path).toSorted(), entryPoints().toSorted())
  assert.equal(new Set(programs.map(({ name }) => name)).size, programs.length)
})

test('without arguments each npm script lists its own programs', () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  for (const [list, programs] of Object.entries(LISTS)) {
    assert.ok(scripts[list].endsWith(`scripts/interop/main.ts ${list}`))
    const { status, stdout } = runner(list)
    assert.equal(status, 0)
    assert.deepEqual(
      Array.from(stdout.matchAll(/^(\S+) .*\n +needs: /gm), ([, name]) => name),
      programs.map(({ name }) => name),
    )
  }
})

test('the workflows name only npm scripts that exist', () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const named = globSync(['.github/**/*.yml', '.ci/*'], { cwd: ROOT }).flatMap((path) =>
    Array.from(
      readFileSync(join(ROOT, path), 'utf8').matchAll(/npm run (?:--silent )?([\w:-]+)/g),
      ([, name]) => name!,
    ),
  )
  assert.ok(named.includes('interop') && named.includes('test:rest'))
  assert.deepEqual(
    named.filter((name) => !(name in scripts)),
    [],
  )
})

test('each program that a workflow, a page or a comment names is in the list that it names', () => {
  const paths = execFileSync('git', ['ls-files', '*.md', '*.ts', '*.yml', '*.yaml'], { cwd: ROOT, encoding: 'utf8' })
  const named = paths
    .trim()
    .split('\n')
    .filter((path) => existsSync(join(ROOT, path)))
    .flatMap((path) => {
      const commands = readFileSync(join(ROOT, path), 'utf8').matchAll(
        /npm run (interop|measure|record) -- ([a-z][\w-]*)/g,
      )
      return Array.from(commands, ([, list, name]) => ({ path, list: list!, name }))
    })
  assert.ok(named.length > 0)
  assert.deepEqual(
    named.filter(({ list, name }) => !LISTS[list]!.some((program) => program.name === name)),
    [],
  )
})

test('the nightly programs need no arguments, and each that has a seed gets the date', () => {
  const runs: string[] = JSON.parse(runner('interop', '--nightly').stdout)
  assert.ok(runs.some((run) => /^crash --seed \d{8} --power$/.test(run)))
  for (const { name, path, usage = '' } of INTEROP_PROGRAMS.filter(({ isNightly }) => isNightly)) {
    assert.match(usage, /^(\[|$)/, name)
    const hasSeed = /\bseededRandom\(|\bseed: /.test(readFileSync(join(TESTS, path), 'utf8'))
    const expected = new RegExp(`^${name}${hasSeed ? ' --seed \\d{8}' : ''}$`)
    assert.equal(runs.filter((run) => expected.test(run)).length, 1, name)
  }
})

test('each program that a workflow runs states the least that it must have done', () => {
  const workflows = globSync(join(ROOT, '.github/workflows/*.yml')).map((path) => readFileSync(path, 'utf8'))
  const named = workflows.flatMap((text) => [
    ...Array.from(text.matchAll(/npm run interop -- (\w\S*)/g), ([, name]) => name),
    ...JSON.parse(/programs: '(.*)'/.exec(text)?.[1] ?? '[]'),
  ])
  assert.ok(named.includes('foreign') && named.includes('rehearsal'))
  for (const name of [...named, ...INTEROP_PROGRAMS.filter(({ isNightly }) => isNightly).map(({ name }) => name)]) {
    const program = INTEROP_PROGRAMS.find((one) => one.name === name)
    assert.ok(program?.least !== undefined, name)
  }
})

test('rejects an unknown program name with an error that lists the known names', () => {
  const { status, stderr } = runner('interop', 'crush')
  assert.equal(status, 2)
  assert.match(stderr, /^Unknown program "crush"\. .*\bcrash\b/)
})

test('names the right command for a program of another list', () => {
  const { status, stderr } = runner('interop', 'nexmark')
  assert.deepEqual([status, stderr], [2, 'Unknown program "nexmark". Run "npm run measure -- nexmark".\n'])
})

test('passes arguments to the program unchanged, and exits with the program’s exit code', () => {
  const { status, stderr } = runner('interop', 'crash', '--producers', 'two words')
  assert.equal(status, 1)
  assert.match(stderr, /Cannot use --producers two words/)
})
