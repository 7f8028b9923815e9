import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { API } from 'typescript/sync'
import { TempDirectory } from '../../support/temp-directory.ts'
import { ShapeComparison, type Use } from './shape-breaks.ts'
import { type Shape, ShapeReader } from './shapes.ts'

const DECLARATIONS = `
interface Chain<V> { map<R>(change: (value: V) => R): Chain<R>; peek(): V }
interface ShortChain<V> { map<R>(change: (value: V) => R): ShortChain<R> }
declare class Handle { #one; private two; /** @internal */ three: 3; close(): void }
declare class WiderHandle { close(): void; pause(): void }`

const CASES: readonly (readonly [use: Use, released: string, current: string, ...breaks: string[]])[] = [
  ['passes', '{ a?: 1; b?: 1 }', '{ a?: 1 }', '$.b: was removed'],
  ['passes', '{ a?: 1 }', '{ a: 1; b: 1; c?: 1 }', '$.a: is now required', '$.b: is now required'],
  ['passes', '{ a: 1 }', '{ a?: number | string }'],
  ['passes', 'string | null', 'string', '$: can no longer be null'],
  ['passes', 'string', '"a" | "b"', '$: can no longer be string'],
  ['passes', 'string[]', 'readonly string[]'],
  ['passes', 'readonly string[]', 'string[]', '$: can no longer be ReadonlyArray'],
  ['passes', '(a: { b: 1 }) => void', '(a: { b: 1; c: 1 }, d: 1) => void'],
  ['passes', '(a: "x") => void', '(a: "x" | "y") => void', '$(argument 1): can now be "y"'],
  ['passes', 'Handle', 'WiderHandle'],
  ['receives', 'WiderHandle', 'Handle', 'WiderHandle.pause: was removed'],
  ['receives', '{ a: string | null }', '{ a: string; b: 1 }'],
  ['receives', '{ a: string }', '{ a?: string }', '$.a: can now be undefined'],
  ['receives', '"a" | "b"', '"a"', '$: can no longer be "b"'],
  ['receives', '"a" | "b"', 'string', '$: can now be string'],
  ['receives', '{ is: "a" } | { is: "b" }', '{ is: "a" } | { is: "b" } | { is: "c" }', '$: can now be { is: "c", … }'],
  ['receives', 'Promise<Map<string, number>>', 'Promise<Map<string, bigint>>', '$: can no longer be number'],
  ['receives', 'string[]', 'readonly string[]', '$: can now be ReadonlyArray'],
  ['receives', '() => Promise<void>', '(a?: 1) => Promise<number>'],
  ['receives', '() => void', '(a: 1) => void', '$(argument 1): is now required'],
  ['receives', '{ (a: 1): 1; (a: 2): 1 }', '(a: 1) => 1', '$(argument 1): can no longer be 2'],
  ['receives', '<T>(a: T) => void', '<T extends string>(a: T) => void', '$(argument 1): can no longer be unknown'],
  ['receives', 'Chain<string>', 'ShortChain<string>', 'Chain.peek: was removed'],
  ['receives', 'Readonly<{ a: 1 } & { b: 1 }>', '{ a: 1 }', '$.b: was removed'],
  ['parses', '{ state: "a" | "b" }[]', 'readonly { state: "a" | "b" | "c"; more: 1 }[]'],
  ['parses', '{ lag: number }', '{ lag: number | null }', '$.lag: can now be null'],
  ['parses', '{ lag: number }', 'unknown', '$: can no longer be { … }'],
]

function shapesOf(types: readonly string[]): Shape[] {
  using directory = new TempDirectory('shapes')
  const [config, file] = [directory.of('tsconfig.json'), directory.of('samples.ts')]
  writeFileSync(config, JSON.stringify({ compilerOptions: { strict: true, lib: ['es2022'], types: [] } }))
  writeFileSync(file, [DECLARATIONS, ...types.map((type, i) => `export declare const v${i}: ${type}`)].join('\n'))
  const compiler = new API({ cwd: directory.path })
  try {
    const project = compiler.createSnapshot({ openProjects: [config] }).getConfiguredProject(config)!
    const { checker, program } = project
    const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!
    const reader = new ShapeReader(project)
    return types.map((_, i) =>
      reader.shapeOf(checker.getTypeOfSymbol(checker.getMemberInModuleExports(module, `v${i}`)!)!),
    )
  } finally {
    compiler.close()
  }
}

test('whether a changed type breaks a program depends on what the program does with it', () => {
  const shapes = shapesOf(CASES.flatMap(([, released, current]) => [released, current]))
  const outcomes = CASES.map(([use, released, current], i) => {
    const breaks = new ShapeComparison().breaks([shapes[2 * i]!, shapes[2 * i + 1]!], { name: '$', use })
    return [use, released, current, ...breaks]
  })
  assert.deepEqual(outcomes, CASES)
})
