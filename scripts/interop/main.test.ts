import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'node:test'
import { INTEROP_PROGRAMS } from './programs.ts'

const TESTS = join(import.meta.dirname, '../../tests')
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

function interop(...args: string[]) {
  return spawnSync(process.execPath, [join(import.meta.dirname, 'main.ts'), ...args], { encoding: 'utf8' })
}

test('every entry point in tests/ is registered with the interop runner exactly once, under a unique name', () => {
  assert.deepEqual(INTEROP_PROGRAMS.map(({ path }) => path).toSorted(), entryPoints().toSorted())
  assert.equal(new Set(INTEROP_PROGRAMS.map(({ name }) => name)).size, INTEROP_PROGRAMS.length)
})

test('without arguments the runner lists every program', () => {
  const { status, stdout } = interop()
  assert.equal(status, 0)
  for (const { name } of INTEROP_PROGRAMS) assert.match(stdout, new RegExp(`^${name} .*\n +needs: `, 'm'))
})

test('the nightly programs need no arguments, and each that has a seed gets the date', () => {
  const runs: string[] = JSON.parse(interop('--nightly').stdout)
  assert.ok(runs.some((run) => /^crash --seed \d{8} --power$/.test(run)))
  for (const { name, path, usage = '' } of INTEROP_PROGRAMS.filter(({ isNightly }) => isNightly)) {
    assert.match(usage, /^(\[|$)/, name)
    const hasSeed = /\bseededRandom\(|\bseed: /.test(readFileSync(join(TESTS, path), 'utf8'))
    const expected = new RegExp(`^${name}${hasSeed ? ' --seed \\d{8}' : ''}$`)
    assert.equal(runs.filter((run) => expected.test(run)).length, 1, name)
  }
})

test('each program that a workflow runs states the least that it must have done, and is no measurement', () => {
  const workflows = globSync(join(TESTS, '../.github/workflows/*.yml')).map((path) => readFileSync(path, 'utf8'))
  const named = workflows.flatMap((text) => [
    ...Array.from(text.matchAll(/npm run interop -- (\w\S*)/g), ([, name]) => name),
    ...JSON.parse(/programs: '(.*)'/.exec(text)?.[1] ?? '[]'),
  ])
  assert.ok(named.includes('foreign') && named.includes('rehearsal'))
  for (const name of [...named, ...INTEROP_PROGRAMS.filter(({ isNightly }) => isNightly).map(({ name }) => name)]) {
    const program = INTEROP_PROGRAMS.find((one) => one.name === name)
    assert.ok(program?.least !== undefined && !program.isMeasurement, name)
  }
})

test('rejects an unknown program name with an error that lists the known names', () => {
  const { status, stderr } = interop('crush')
  assert.equal(status, 2)
  assert.match(stderr, /^Unknown program "crush"\. .*\bcrash\b/)
})

test('passes arguments to the program unchanged, and exits with the program’s exit code', () => {
  const { status, stderr } = interop('crash', '--producers', 'two words')
  assert.equal(status, 1)
  assert.match(stderr, /Cannot use --producers two words/)
})
