import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, describe, test } from 'node:test'
import { API } from 'typescript/sync'
import { packageTableFindings } from './layers.ts'
import { tidyFindings } from './main.ts'
import { parseProject } from './source.ts'

const CONFIG = JSON.stringify({
  compilerOptions: { module: 'nodenext', noEmit: true, allowImportingTsExtensions: true, types: [], noLib: true },
  include: ['packages/*/src/**/*.ts', 'tests/**/*.ts', 'scripts/*.ts'],
})

const base = mkdtempSync(join(realpathSync(tmpdir()), 'ottla-tidy-'))
const compiler = new API({ cwd: base })
after(() => {
  compiler.close()
  rmSync(base, { recursive: true })
})

function parse(files: Record<string, string>) {
  const root = mkdtempSync(join(base, 'repository-'))
  for (const [path, text] of [['tsconfig.json', CONFIG], ...Object.entries(files)] as [string, string][]) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return parseProject(compiler, root)
}

/** Returns the rule violations in one file, with their line numbers. */
function broken(path: string, text: string): string[] {
  return tidyFindings(parse({ [path]: text })).map(({ line, rule }) => `${line} ${rule}`)
}

describe('layers', () => {
  /** Each entry is a forbidden import. */
  const forbidden: [string, string][] = [
    ['packages/base/src/a.ts', '@ottla/protocol'],
    ['packages/base/src/disk/a.ts', '../network/b.ts'],
    ['packages/protocol/src/a.ts', '@ottla/client'],
    ['packages/protocol/src/a.ts', '../../base/src/b.ts'],
    ['packages/client/src/a.ts', '@ottla/broker'],
    ['packages/storage/src/a.ts', '@ottla/metadata'],
    ['packages/storage/src/segment/a.ts', '../recovery/b.ts'],
    ['packages/metadata/src/store/a.ts', '../image/b.ts'],
    ['packages/cli/src/a.ts', '@ottla/metadata'],
    ['packages/broker/src/a.ts', '@ottla/insight/cluster'],
    ['packages/broker/src/a.ts', '@ottla/base/testing/fake-time.ts'],
    ['packages/broker/src/a.ts', './testing/b.ts'],
    ['packages/broker/src/coordinator/group/a.ts', './testing/b.ts'],
    ['packages/broker/src/a.test.ts', '../../bench/src/b.ts'],
    ['packages/broker/src/a.ts', '../../../tests/support/b.ts'],
    ['packages/broker/src/handlers/a.ts', '@ottla/client/connection'],
    ['packages/broker/src/partition/a.ts', '../coordinator/b.ts'],
    ['packages/broker/src/coordinator/group/a.ts', '../../handlers/b.ts'],
    ['packages/broker/src/network/a.ts', '../metrics/b.ts'],
    ['packages/broker/src/cluster/controller/a.ts', '../membership/b.ts'],
    ['packages/broker/src/handlers/a.ts', '../broker.ts'],
    ['packages/broker/src/utils/a.ts', '../security/b.ts'],
    ['packages/bench/src/a.ts', '../../../tests/e2e/b.ts'],
    ['tests/support/a.ts', '../../packages/bench/src/b.ts'],
    ['packages/unknown/src/a.ts', '@ottla/base'],
  ]
  for (const [path, specifier] of forbidden) {
    test(`${path} may not import ${specifier}`, () => {
      assert.deepEqual(broken(path, `import { b } from '${specifier}'\n`), ['1 layers'])
    })
  }

  const allowed: [string, string][] = [
    ['packages/base/src/disk/a.ts', '../time/b.ts'],
    ['packages/base/src/disk/a.ts', '../b.ts'],
    ['packages/protocol/src/a.ts', '@ottla/base'],
    ['packages/client/src/a.ts', '@ottla/protocol/records'],
    ['packages/client/src/a.ts', 'node:buffer'],
    ['packages/client/src/a.test.ts', '@ottla/broker'],
    ['packages/testing/src/a.ts', '@ottla/broker'],
    ['packages/broker/src/partition/a.ts', '@ottla/client/connection'],
    ['packages/broker/src/partition/a.ts', '@ottla/storage'],
    ['packages/broker/src/partition/a.test.ts', '@ottla/client/testing/fake-broker.ts'],
    ['packages/broker/src/testing/a.ts', '../handlers/b.ts'],
    ['packages/broker/src/partition/partitions.ts', './maintenance/b.ts'],
    ['packages/broker/src/security/a.ts', '@ottla/config'],
    ['packages/broker/src/broker.ts', './network/b.ts'],
    ['packages/bench/src/a.ts', '../../../tests/support/b.ts'],
    ['tests/compat/a.ts', '../../packages/bench/src/b.ts'],
    ['packages/broker/src/a.test.ts', '../../../tests/support/b.ts'],
    ['tests/e2e/a.ts', '@ottla/broker/testing/raw-client.ts'],
  ]
  for (const [path, specifier] of allowed) {
    test(`${path} may import ${specifier}`, () => {
      assert.deepEqual(broken(path, `import { b } from '${specifier}'\n`), [])
    })
  }

  test('checks the layer rules for every import syntax', () => {
    const text = [
      "import type { A } from '@ottla/broker'",
      "export * from '@ottla/broker'",
      "type C = import('@ottla/broker').C",
      "const d = await import('@ottla/broker')",
      "import '@ottla/broker'",
      "// import '@ottla/broker'",
      'const g = "import \'@ottla/broker\'"',
    ]
    const lines = broken('packages/client/src/a.ts', text.join('\n'))
    assert.deepEqual(lines, ['1 layers', '2 layers', '3 layers', '4 layers', '5 layers'])
  })

  test('the table of ARCHITECTURE.md lists each package below those that it may import', () => {
    const page = readFileSync(new URL('../../ARCHITECTURE.md', import.meta.url), 'utf8')
    const messagesOf = (text: string) => packageTableFindings(text).map(({ message }) => message)
    const [streams] = /^\| \[streams\].*\n/m.exec(page)!
    const without = page.replace(streams, '')
    assert.deepEqual(messagesOf(page), [])
    assert.deepEqual(messagesOf(without), ['the table of packages lacks streams'])
    assert.deepEqual(messagesOf(`${without}${streams}`), ['cli must be below streams'])
  })
})

describe('state', () => {
  const mutable = [
    'let count = 0',
    'var count = 0',
    'export let count = 0',
    'const cache = new Map()\nexport function f() { cache.set(1, 2) }',
    'const list: number[] = []\nexport const f = () => list.push(1)',
    'const state = { open: false }\nclass A { m() { state.open = true } }',
    'const state = { deep: [0] }\nfunction f() { state.deep[0]!++ }',
    'const state: { a?: 1 } = {}\nfunction f() { delete state.a }',
  ]
  for (const text of mutable) {
    test(`${text.replace('\n', '; ')} is rejected`, () => {
      assert.deepEqual(broken('packages/protocol/src/a.ts', text), [text.includes('\n') ? '2 state' : '1 state'])
    })
  }

  const constant = [
    'const table = new Map()\nfor (const key of [1, 2]) table.set(key, key)',
    'const table = [1]\nfunction f(table: number[]) { table.push(1) }',
    'const table = [1]\nfunction f() { const table: number[] = []; table.push(1) }',
    'const table = [1]\nfunction f() { return table[0] === 1 && table.toSorted() }',
    'function f() { let count = 0; count++; return count }',
  ]
  for (const text of constant) {
    test(`${text.replace('\n', '; ')} is allowed`, () =>
      assert.deepEqual(broken('packages/protocol/src/a.ts', text), []))
  }
})

test('reports the spread of an object literal, also in a test, and allows other spreads', () => {
  const text = [
    'f({ ...{ a, b }, c })',
    'f({ a: { b, ...{ c: 1 } } })',
    'f({ ...a, ...(b ? { b } : {}), ...(c && { c }) })',
    'f({ ...{ a, b }[c] }, ...[{ a }])',
  ].join('\n')
  for (const path of ['packages/broker/src/a.ts', 'tests/a.test.ts'])
    assert.deepEqual(broken(path, text), ['1 spread', '2 spread'])
})

describe('calls', () => {
  test('reports new Promise and new Date() in product code outside base', () => {
    const text = 'new Promise<void>(() => {})\nnew Date()\nPromise.resolve(new Date(0))'
    assert.deepEqual(broken('packages/storage/src/a.ts', text), ['1 purity', '2 purity'])
    for (const path of ['packages/base/src/a.ts', 'packages/storage/src/a.test.ts', 'tests/a.ts'])
      assert.deepEqual(broken(path, text), [])
  })

  test('reports a log call in product code that has no event field', () => {
    const calls = [
      "logger.info('Started')",
      "this.#logger.warn('Failed', { error })",
      "logger.info('Started', { event: 'broker.started' })",
      'logger.warn(message, fields)',
    ].join('\n')
    assert.deepEqual(broken('packages/broker/src/a.ts', calls), ['1 event', '2 event'])
    assert.deepEqual(broken('packages/broker/src/a.test.ts', calls), [])
  })
})

test('a suppression applies to its rule on the next line, and needs a reason', () => {
  const lines = [
    ...['// tidy-ignore state: a reason', 'let a = 0', 'let b = 0'],
    ...['// tidy-ignore layers: a reason', 'let c = 0'],
    ...['// tidy-ignore state:', 'let d = 0'],
  ]
  assert.deepEqual(broken('packages/protocol/src/a.ts', lines.join('\n')), ['3 state', '5 state', '7 state'])
})
