/**
 * Plants a violation of each rule that the project configures for Biome. A pattern that matches no file would otherwise
 * go unnoticed.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { TempDirectory } from '../../tests/support/temp-directory.ts'

const ROOT = join(import.meta.dirname, '../..')
const PRODUCT = 'packages/storage/src/a.ts'
const BASE = 'packages/base/src/a.ts'
const TEST = 'packages/storage/src/a.test.ts'
/** The findings of other rules, such as those about unused names, do not matter here. */
const RULES = /Restricted|Cycles|ExplicitAny|Excessive|Floating|ImportProtocol/

/** `rule` is null if the text is allowed. */
type Case = readonly [path: string, text: string, rule: string | null]

const IMPURE: Readonly<Record<string, readonly string[]>> = {
  noRestrictedGlobals: [
    'performance.now()',
    'process.nextTick(f)',
    'setTimeout(f, 1)',
    'setInterval(f, 1)',
    'setImmediate(f)',
    'queueMicrotask(f)',
    'const id = crypto.randomUUID()',
    'new FinalizationRegistry(f)',
    'const later = { setTimeout }',
    'const response = await fetch(url)',
  ],
  noJsRestrictedProperties: [
    'Date.now()',
    'AbortSignal.timeout(1)',
    'Math.random()',
    "Math['random']()",
    'globalThis.setTimeout(f, 1)',
    'const a = Promise.withResolvers()',
  ],
  noRestrictedImports: [
    "import fs from 'node:fs'",
    "import { Worker } from 'node:worker_threads'",
    "import { EventEmitter } from 'node:events'",
    "import { setTimeout as later } from 'node:timers/promises'",
    "import { DatabaseSync } from 'node:sqlite'",
    "import { randomBytes } from 'node:crypto'",
    "import { pbkdf2 } from 'node:crypto'",
    "import { gzip } from 'node:zlib'",
    "import zlib from 'node:zlib'; zlib.gunzip(b, f)",
    "import * as all from 'node:crypto'",
    "const fs = await import('node:fs')",
    "import pg from 'pg'",
  ],
}

const CASES: readonly Case[] = [
  ...Object.entries(IMPURE).flatMap(([rule, texts]) =>
    texts.flatMap((text): Case[] => [
      [PRODUCT, text, rule],
      [BASE, text, null],
      [TEST, text, null],
    ]),
  ),
  [PRODUCT, "import { connect } from 'net'", 'useNodejsImportProtocol'],
  [PRODUCT, "import { gzipSync, constants } from 'node:zlib'", null],
  [PRODUCT, "import { createHash, timingSafeEqual, pbkdf2Sync } from 'node:crypto'", null],
  [PRODUCT, 'function format(at: Date) { return new Date(0) }', null],
  [PRODUCT, 'const at = row.Date + options.setTimeout', null],
  [PRODUCT, 'function later(setTimeout: () => void) { setTimeout() }', null],
  [PRODUCT, '// biome-ignore lint/style/noRestrictedGlobals: a reason\nperformance.now()', null],
  ['packages/bench/src/a.ts', 'performance.now(); Date.now()', null],
  [TEST, "import fc from 'fast-check'", 'noRestrictedImports'],
  [PRODUCT, 'type A = any[]', 'noExplicitAny'],
  [BASE, 'f()\n'.repeat(1000), null],
  [BASE, 'f()\n'.repeat(1001), 'noExcessiveLinesPerFile'],
  [BASE, `function f() {\n${'g()\n'.repeat(50)}}`, null],
  [BASE, `class A { m() {\n${'g()\n'.repeat(51)}} }`, 'noExcessiveStatementsPerFunction'],
  [PRODUCT, 'async function f() {}\nf()', 'noFloatingPromises'],
  [PRODUCT, 'class A { async #f() {}\n g() { this.#f() } }', 'noFloatingPromises'],
  [PRODUCT, "import type { Log } from './log.ts'\nfunction f(log: Log) { log.sync() }", 'noFloatingPromises'],
  [
    PRODUCT,
    "import type { Log } from './log.ts'\nclass A { readonly #log: Log\n g() { this.#log.sync() } }",
    'noFloatingPromises',
  ],
  [PRODUCT, 'async function f() {}\nawait f()\nvoid f()', null],
  ...[
    "import { a } from './SELF'",
    "import type { A } from './SELF'",
    "export type { A } from './SELF'",
    "export const load = () => import('./SELF')",
  ].map((back): Case => [BASE, `import './back-SELF'\n// back: ${back}`, 'noImportCycles']),
]

function pathOf(index: number): string {
  return CASES[index]![0].replace('/a.', `/a${index}.`)
}

test('each rule of Biome reports its planted violations, and nothing else', () => {
  using directory = new TempDirectory('biome')
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(directory.of(path)), { recursive: true })
    writeFileSync(directory.of(path), text)
  }
  write('package.json', '{}')
  write('packages/storage/src/log.ts', 'export interface Log { sync(): Promise<void> }')
  for (const name of ['biome.json', 'biome-project.jsonc']) copyFileSync(join(ROOT, name), directory.of(name))
  for (const [index, [, template]] of CASES.entries()) {
    const text = template.replaceAll('SELF', `a${index}.ts`)
    write(pathOf(index), text)
    const back = text.split('// back: ')[1]
    if (back !== undefined) write(join(dirname(pathOf(index)), `back-a${index}.ts`), back)
  }
  const args = [
    join(ROOT, 'node_modules/@biomejs/biome/bin/biome'),
    'lint',
    '--config-path=biome-project.jsonc',
    '--reporter=github',
    '--max-diagnostics=none',
  ]
  const { stdout } = spawnSync(process.execPath, args, { cwd: directory.path, encoding: 'utf8' })
  const findings = [...stdout.matchAll(/^::error title=(?:.*?\/)*?(\w+),file=([^,]+),/gm)]
  const wrong = CASES.flatMap(([path, text, rule], index) => {
    const own = findings.filter(
      ([, name, file]) => RULES.test(name!) && file!.replaceAll('\\', '/').endsWith(pathOf(index)),
    )
    const found = own[0]?.[1] ?? null
    return found === rule ? [] : [`${path}: ${text.slice(0, 100)}: expected ${rule}, found ${found}`]
  })
  assert.deepEqual(wrong, [])
})
