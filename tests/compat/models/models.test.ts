/**
 * Searches each Spin model exhaustively. It must hold with all its mechanisms, and must fail without any one of them.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

/** A model's list of mechanisms is its numbered and commented constants. */
const MECHANISM = /^#define (\w+) +(\d+) \/\*/gm
/** A breadth-first search has no depth limit, and finds the shortest violation. */
const COMPILER_OPTIONS = ['-O0', '-w', '-DSAFETY', '-DNOREDUCE', '-DBFS']
/** A run may end in any state, because the models bound their commits and elections. */
const SEARCH_OPTIONS = ['-E', '-w20']

for (const name of ['metadata', 'elections', 'transactions']) {
  test(`${name}.pml holds, and needs each of its mechanisms`, await needs('spin'), async (t) => {
    using directory = new TempDirectory('spin')
    const [model, cwd] = [join(import.meta.dirname, `${name}.pml`), directory.path]
    await succeed('spin', ['-a', model], { cwd })
    await succeed('gcc', [...COMPILER_OPTIONS, '-o', 'pan', 'pan.c'], { cwd })
    const search = async (without: string): Promise<string> =>
      (await run(directory.of('pan'), SEARCH_OPTIONS, { cwd, env: { WITHOUT: without } })).output.toString()
    const complete = await search('0')
    assert.match(complete, /errors: 0\n/)
    assert.doesNotMatch(complete, /Search not completed/)
    const mechanisms = [...readFileSync(model, 'utf8').matchAll(MECHANISM)]
    assert.notEqual(mechanisms.length, 0)
    for (const [, mechanism, number] of mechanisms) {
      await t.test(`fails without ${mechanism}`, async () =>
        assert.match(await search(number!), /pan:1: assertion violated/),
      )
    }
  })
}
