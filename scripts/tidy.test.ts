import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, describe, test } from 'node:test'
import { API } from 'typescript/unstable/sync'
import { tidyFindings } from './tidy.ts'
import { sizeReport } from './tidy-sizes.ts'
import { parseProject } from './tidy-source.ts'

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

/** Returns the findings as `line rule`, without their messages. With several files, the paths are included too. */
function findingsOf(files: Record<string, string>): string[] {
  return tidyFindings(parse(files)).map(({ path, line, rule }) => `${path}:${line} ${rule}`)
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
    ['packages/cli/src/a.ts', '@ottla/protocol'],
    ['packages/broker/src/a.ts', '@ottla/insight/cluster'],
    ['packages/broker/src/a.ts', '@ottla/base/testing/fake-time.ts'],
    ['packages/broker/src/a.ts', './testing/b.ts'],
    ['packages/broker/src/coordinator/group/a.ts', './testing/b.ts'],
    ['packages/broker/src/a.test.ts', '../../bench/src/b.ts'],
    ['packages/broker/src/a.test.ts', '../../../tests/support/b.ts'],
    ['packages/broker/src/handlers/a.ts', '@ottla/client/connection'],
    ['packages/broker/src/partition/a.ts', '../coordinator/b.ts'],
    ['packages/broker/src/coordinator/group/a.ts', '../../handlers/b.ts'],
    ['packages/broker/src/network/a.ts', '../metrics/b.ts'],
    ['packages/broker/src/cluster/controller/a.ts', '../membership/b.ts'],
    ['packages/broker/src/handlers/a.ts', '../broker.ts'],
    ['packages/broker/src/utils/a.ts', '../security/b.ts'],
    ['packages/bench/src/a.ts', '../../../tests/e2e/b.ts'],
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

  test('reports an import cycle only once', () => {
    const files = {
      'packages/base/src/a.ts': "import { b } from './b.ts'\n",
      'packages/base/src/b.ts': "export { c } from './c.ts'\n",
      'packages/base/src/c.ts': "import { a } from './a.ts'\n",
    }
    assert.deepEqual(findingsOf(files), ['packages/base/src/c.ts:1 cycle'])
  })

  test('detects cycles through type imports and lazy imports', () => {
    for (const back of [
      "import type { A } from './a.ts'",
      "export type { A } from './a.ts'",
      "export type A = import('./a.ts').A",
      "export const load = () => import('./a.ts')",
    ]) {
      const files = { 'packages/base/src/a.ts': "import { b } from './b.ts'\n", 'packages/base/src/b.ts': `${back}\n` }
      assert.deepEqual(findingsOf(files), ['packages/base/src/b.ts:1 cycle'], back)
    }
  })

  test('detects a cycle across two packages', () => {
    const files = {
      'packages/base/src/a.ts': "import type { B } from '../../protocol/src/b.ts'\n",
      'packages/protocol/src/b.ts': "import type { A } from '../../base/src/a.ts'\n",
    }
    assert.deepEqual(findingsOf(files), [
      'packages/base/src/a.ts:1 layers',
      'packages/protocol/src/b.ts:1 layers',
      'packages/protocol/src/b.ts:1 cycle',
    ])
  })
})

describe('purity', () => {
  const impure = [
    'new Date()',
    'Date.now()',
    'performance.now()',
    'process.hrtime.bigint()',
    'process.nextTick(() => {})',
    'setTimeout(() => {}, 1)',
    'setInterval(() => {}, 1)',
    'setImmediate(() => {})',
    'queueMicrotask(() => {})',
    'AbortSignal.timeout(1)',
    'Math.random()',
    "Math['random']()",
    'globalThis.setTimeout(() => {}, 1)',
    'const { random } = { random: crypto.randomUUID }',
    'new FinalizationRegistry(() => {})',
    'new Promise(() => {})',
    'Promise.withResolvers()',
    'const later = { setTimeout }',
    "import fs from 'node:fs'",
    "import { connect } from 'net'",
    "import { Worker } from 'node:worker_threads'",
    "import { EventEmitter } from 'node:events'",
    "import { setTimeout as later } from 'node:timers/promises'",
    "import { DatabaseSync } from 'node:sqlite'",
    "import { randomBytes } from 'node:crypto'",
    "import { pbkdf2 } from 'node:crypto'",
    "import { gzip } from 'node:zlib'",
    "import zlib from 'node:zlib'; zlib.gunzip(b, () => {})",
    "import * as crypto from 'node:crypto'; const c = crypto",
    "const fs = await import('node:fs')",
  ]
  for (const text of impure) {
    test(`${text} is rejected outside base`, () => {
      assert.deepEqual(new Set(broken('packages/storage/src/a.ts', text)), new Set(['1 purity']))
      assert.deepEqual(broken('packages/base/src/a.ts', text), [])
      assert.deepEqual(broken('tests/a.ts', text), [])
    })
  }

  const pure = [
    "import { gzipSync, constants } from 'node:zlib'",
    "import zlib from 'node:zlib'; zlib.gunzipSync(b)",
    "import { createHash, timingSafeEqual, pbkdf2Sync } from 'node:crypto'",
    "import type { Server } from 'node:http'",
    "import { Buffer } from 'node:buffer'",
    'const at = row.Date + options.setTimeout',
    'function later(setTimeout: () => void) { setTimeout() }',
    'Promise.resolve(Math.max(1, 2))',
    '// Date.now() and setTimeout are for base',
    "const text = 'Math.random()'",
    'interface Clock { performance(): number; Date: string }',
  ]
  for (const text of pure) {
    test(`${text} is allowed everywhere`, () => assert.deepEqual(broken('packages/storage/src/a.ts', text), []))
  }

  test('tests may use real system APIs, but not the real clock', () => {
    const text = "import fs from 'node:fs'\nimport net from 'node:net'\nprocess.pid\nsetTimeout(f, 1)\nDate.now()\n"
    assert.deepEqual(broken('packages/storage/src/a.test.ts', text), ['4 purity', '5 purity'])
  })

  test('an adapter may use only the system APIs that it wraps', () => {
    const text = "import { DatabaseSync } from 'node:sqlite'\nimport fs from 'node:fs'\n"
    assert.deepEqual(broken('packages/metadata/src/store/sqlite-store.ts', text), ['2 purity'])
    assert.deepEqual(broken('packages/server/src/main.ts', 'process.exitCode = 1\n'), [])
    assert.deepEqual(broken('packages/broker/src/broker.ts', 'process.exitCode = 1\n'), ['1 purity'])
  })
})

describe('globals', () => {
  test('reports published code that uses a global missing from Node 22', () => {
    const text = 'function f(stack: DisposableStack) {}\nnew DisposableStack()\nnew AsyncDisposableStack()\n'
    assert.deepEqual(broken('packages/base/src/a.ts', text), ['2 globals'])
    assert.deepEqual(broken('packages/bench/src/a.ts', 'new DisposableStack()'), [])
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

describe('any', () => {
  test('the type any is allowed only in codec.ts', () => {
    const text = 'const a = (b: any) => b\nconst any = 1\ntype C = any[]\n// any\n'
    assert.deepEqual(broken('packages/protocol/src/a.ts', text), ['1 any', '3 any'])
    assert.deepEqual(broken('packages/protocol/src/codec.ts', text), [])
  })
})

describe('sizes', () => {
  const lines = (count: number) => '//\n'.repeat(count)
  const calls = (count: number) => 'g()\n'.repeat(count)

  test('accepts a file of 1,000 lines and rejects a file of 1,001 lines', () => {
    assert.deepEqual(broken('packages/base/src/a.ts', lines(1000)), [])
    assert.deepEqual(broken('packages/base/src/a.ts', lines(1001)), ['1 size'])
  })

  test('accepts a function of 50 statements and rejects one of 51, with any function syntax', () => {
    for (const kind of [
      'function f()',
      'const f = () =>',
      'class A { m()',
      'class A { constructor()',
      'const f = function ()',
    ]) {
      const close = kind.startsWith('class') ? '}}' : '}'
      assert.deepEqual(broken('packages/base/src/a.ts', `${kind} {\n${lines(100)}${calls(50)}${close}\n`), [])
      assert.deepEqual(broken('packages/base/src/a.ts', `//\n${kind} {\n${calls(51)}${close}\n`), ['2 size'])
    }
  })

  test('applies the function size limit to test callbacks, but not to describe callbacks', () => {
    const text = `describe('a', () => {\n${calls(80)}test('b', () => {\n${calls(51)}})\n})\n`
    assert.deepEqual(broken('packages/base/src/a.test.ts', text), ['82 size'])
  })

  test('lists files and functions that exceed the size goal', () => {
    const text = `${lines(290)}function f() {\n${calls(21)}}\n`
    const report = sizeReport(parse({ 'packages/base/src/a.ts': text }))
    assert.deepEqual(report.findings, [])
    assert.deepEqual(report.text.split('\n'), [
      '1 files: lines p50 313, p90 313, max 313',
      '  313 lines: packages/base/src/a.ts',
      '1 functions: statements p50 21, p90 21, max 21',
      '  21 statements: packages/base/src/a.ts:291 f',
    ])
  })
})

describe('wording', () => {
  test('reports a discouraged word with its line number, in comments and in strings', () => {
    const text = "// The log is opened anew.\nexport const a = 'A time-out'\n// It is deleted for good.\n"
    assert.deepEqual(broken('packages/base/src/a.ts', text), ['1 wording', '2 wording', '3 wording'])
    assert.deepEqual(broken('packages/base/src/a.ts', '// A renewal, for good reasons.\n'), [])
  })

  test('reports a log call in product code that has no event field', () => {
    const calls = [
      "logger.info('Started')",
      "this.#logger.warn('Failed', { error })",
      "logger.info('Started', { event: 'broker.started' })",
      'logger.warn(message, fields)',
    ].join('\n')
    assert.deepEqual(broken('packages/broker/src/a.ts', calls), ['1 wording', '2 wording'])
    assert.deepEqual(broken('packages/broker/src/a.test.ts', calls), [])
  })
})
