import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Mutant, plant, shuffled } from './mutants.ts'
import { tryMutants } from './trials.ts'

/** Plants bugs in `source`, and tries those with these replacements against `tests`, which import it as `code`. */
async function verdicts(
  { source, tests }: { source: string; tests: string },
  { replacements, stop = new AbortController() }: { replacements: readonly string[]; stop?: AbortController },
) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-trials-'))
  const root = realpathSync(directory.path)
  const imports = "import assert from 'node:assert/strict'\nimport { test } from 'node:test'\n"
  writeFileSync(join(root, 'code.mts'), source)
  writeFileSync(join(root, 'code.test.mts'), `${imports}const load = () => import('./code.mts')\n${tests}`)
  const { mutants, sources } = await plant(['code.mts'], root)
  const chosen = replacements.map((text) => mutants.find(({ replacement }) => replacement === text)!)
  const unusable: string[] = []
  const trials = await tryMutants(chosen, {
    root,
    sources,
    isHermetic: true,
    testsOf: () => ['code.test.mts'],
    jobs: 1,
    signal: stop.signal,
    onUnusable: (problem) => {
      unusable.push(problem.split(': ')[1]!)
      if (problem.includes('stop')) stop.abort()
    },
  })
  assert.deepEqual([readdirSync(root).length, readFileSync(join(root, 'code.mts'), 'utf8')], [2, source])
  return { verdicts: trials.map(({ verdict }) => verdict), unusable }
}

const IS_DUE = 'export const isDue = (now: number) => { return now > 5 }'

test('tells the mutants that a test notices from those that it misses or never reaches, also in a module’s top level', async () => {
  const source = `${IS_DUE}
    export const LIMITS = [2 * 3, 4 + 5]
    export function unused(a: number) { return a % 2 }
    export async function store(write: () => Promise<void>) { await write() }`
  const tests = `
    test('due', async () => assert.deepEqual([4, 6].map((await load()).isDue), [false, true]))
    test('limit', async () => assert.equal((await load()).LIMITS[0], 6))
    test('store', async () => assert.rejects((await load()).store(() => Promise.reject(new Error()))))`
  const replacements = ['now <= 5', 'now >= 5', 'a * 2', '2 / 3', '4 - 5', 'write()']
  assert.deepEqual(await verdicts({ source, tests }, { replacements }), {
    verdicts: ['killed', 'survived', 'not reached', 'killed', 'survived', 'killed'],
    unusable: [],
  })
})

test('a mutant that loops, hangs, exits or starts a process does not affect the next one', async () => {
  const source = `${IS_DUE}
    export function count() { let i = 0; while (i < 3) i++; return i }
    export function choose(a: number) { return [a + 1, a * 2, a - 3, a / 4] }`
  const tests = `
    test('count', async () => assert.equal((await load()).count(), 3))
    test('choose', async () => {
      const [waits, blocks, exits, starts] = (await load()).choose(8)
      if (waits !== 9) await new Promise(() => {})
      while (blocks !== 16);
      if (exits !== 5) process.exit()
      if (starts !== 2) (await import('node:child_process')).execFileSync('true')
    })
    test('due', async () => assert.ok((await load()).isDue(6)))`
  const replacements = ['i--', 'a - 1', 'a / 2', 'a + 3', 'a * 4', 'now >= 5']
  assert.deepEqual(await verdicts({ source, tests }, { replacements }), {
    verdicts: ['killed', 'timed out', 'timed out', 'ended the process', 'killed', 'survived'],
    unusable: [],
  })
})

test('a test that fails without a mutant, or when it is repeated, kills nothing', async () => {
  const tests = `
    let runs = 0
    test('broken', async () => assert.ok((await load()).isDue(0)))
    test('once', async () => assert.ok((await load()).isDue(6) && ++runs === 1))`
  assert.deepEqual(await verdicts({ source: IS_DUE, tests }, { replacements: ['now >= 5', 'now <= 5'] }), {
    verdicts: ['not reached', 'not reached'],
    unusable: ['broken', 'once'],
  })
})

test('a run that is stopped has no verdict for the mutants that it has not finished', async () => {
  const tests = "test('stop', () => assert.fail())\ntest('hangs', () => new Promise(() => {}))"
  assert.deepEqual((await verdicts({ source: IS_DUE, tests }, { replacements: ['now >= 5'] })).verdicts, [])
})

test('a seed fixes the order of the mutants, whichever others there are', () => {
  const mutants = Array.from({ length: 20 }, (_, line): Mutant => {
    const start = { line, column: 0 }
    return { id: `${line}`, fileName: 'code.ts', location: { start, end: start }, replacement: 'true' }
  })
  const order = shuffled(mutants, 'one')
  assert.notDeepEqual(shuffled(mutants, 'two'), order)
  assert.deepEqual(shuffled(mutants.slice(1).toReversed(), 'one'), order.toSpliced(order.indexOf(mutants[0]!), 1))
})

test('a file’s hooks run before its first test, and after each', async () => {
  const tests = `
    import { afterEach, before } from 'node:test'
    const state = { starts: 0, isDirty: false }
    before(async () => state.starts++)
    afterEach(() => (state.isDirty = false))
    test('due', async () => {
      assert.deepEqual(state, { starts: 1, isDirty: false })
      state.isDirty = true
      assert.ok((await load()).isDue(6))
    })`
  assert.deepEqual(await verdicts({ source: IS_DUE, tests }, { replacements: ['now <= 5', 'now >= 5'] }), {
    verdicts: ['killed', 'survived'],
    unusable: [],
  })
})

test('a method that one test mocks twice is the original again in the next test', async () => {
  const tests = `
    test('mocks', (t) => { for (const value of [1, 2]) t.mock.method(Math, 'abs', () => value) })
    test('due', async () => assert.equal((await load()).isDue(Math.abs(-6)), true))`
  assert.deepEqual(await verdicts({ source: IS_DUE, tests }, { replacements: ['now <= 5'] }), {
    verdicts: ['killed'],
    unusable: [],
  })
})
