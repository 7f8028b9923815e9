/** Checks that programs which compile against the types of kafkajs compile against those of `ottla-kafkajs`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { REPOSITORY, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const THEIRS = join(REPOSITORY, 'node_modules/kafkajs/types/index.d.ts')
const OURS = join(REPOSITORY, 'packages/kafkajs/types/index.d.ts')
/** Type-level helpers that kafkajs declares without `export`. */
const PRIVATE = ['Without', 'XOR']

/** Returns a program that uses each declaration of kafkajs in place of ours, and ours in place of it. */
function assignments(): string[] {
  const declarations = readFileSync(THEIRS, 'utf8').matchAll(
    /^(?:export )?(class|interface|type|enum|const|var) (\w+)(<)?/gm,
  )
  const lines = [...declarations]
    .filter(([, , name]) => !PRIVATE.includes(name!))
    .flatMap(([, kind, name, isGeneric]) => {
      const type = (of: string) =>
        kind === 'const' || kind === 'var' ? `typeof ${of}.${name}` : `${of}.${name}${isGeneric ? "<'plain'>" : ''}`
      const both = [
        `export const to${name} = (value: ${type('theirs')}): ${type('ours')} => value`,
        `export const from${name} = (value: ${type('ours')}): ${type('theirs')} => value`,
      ]
      return kind === 'class' ? [...both, `export const new${name}: typeof theirs.${name} = ours.${name}`] : both
    })
  assert.ok(lines.length > 300)
  return ["import * as ours from 'ours'", "import * as theirs from 'theirs'", ...lines]
}

test('each type of kafkajs is interchangeable with ours, and an application compiles against both', async () => {
  using directory = new TempDirectory('kafkajs-types')
  const application = readFileSync(join(import.meta.dirname, 'fixtures/application.txt'), 'utf8')
  directory.write('assignments.ts', assignments())
  for (const name of ['ours', 'theirs'])
    directory.write(`${name}-application.ts`, [application.replace("'kafkajs'", `'${name}'`)])
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: false,
    module: 'nodenext',
    lib: ['es2022'],
    types: ['node'],
    typeRoots: [join(REPOSITORY, 'node_modules/@types')],
    paths: { ours: [OURS], theirs: [THEIRS] },
  }
  const project = directory.write('tsconfig.json', [JSON.stringify({ compilerOptions })])
  const { exitCode, output } = await run(join(REPOSITORY, 'node_modules/.bin/tsc'), [
    '--singleThreaded',
    '--project',
    project,
  ])
  assert.equal(exitCode, 0, output.toString())
})
