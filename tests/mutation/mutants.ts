/**
 * Plants bugs in source text with Stryker's instrumenter. An instrumented file contains all of its mutants, each behind
 * a switch, and counts which of them are reached. The types are the parts of Stryker's and Babel's that are used here,
 * because both are installed on demand.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { installProjectOnce } from '../support/install-once.ts'
import { REPOSITORY } from '../support/processes.ts'

interface Position {
  readonly line: number
  readonly column: number
}

export interface Mutant {
  readonly id: string
  readonly fileName: string
  /** Lines and columns start at 0. */
  readonly location: { readonly start: Position; readonly end: Position }
  readonly replacement: string
}

export interface Planted {
  readonly mutants: readonly Mutant[]
  /** The instrumented text of each file. */
  readonly sources: Readonly<Record<string, string>>
}

interface SyntaxNode {
  readonly type: string
  readonly name?: string
  readonly async?: boolean
  readonly elements?: unknown[]
  readonly key?: SyntaxNode
  readonly argument?: SyntaxNode
  readonly callee?: { readonly property?: SyntaxNode }
}

interface SyntaxPath {
  readonly node: SyntaxNode
  readonly parent: SyntaxNode
  get(field: string): SyntaxPath
  toString(): string
}

const INSTRUMENTER = '@stryker-mutator/instrumenter'
const INSTRUMENTER_VERSION = '10.1.1'
const DIAGNOSTIC_CALL = /^assert$|\b(logger|log)\??\.(debug|info|warn|error)$|\bprobes\?\.\w+$/i
const OTHER_CLOCK = new Map([
  ['monotonicMs', 'wallMs'],
  ['wallMs', 'monotonicMs'],
])

/** Two kinds of bugs that Stryker does not plant, and that tables of cases miss most often. */
const MUTATORS = [
  {
    name: 'DroppedAwait',
    *mutate({ node, parent }: SyntaxPath) {
      if (node.type === 'AwaitExpression' && parent.type === 'ExpressionStatement') yield structuredClone(node.argument)
    },
  },
  {
    name: 'WrongClock',
    *mutate({ node }: SyntaxPath) {
      const name = OTHER_CLOCK.get(node.callee?.property?.name ?? '')
      if (name === undefined) return
      const call = structuredClone(node)
      Object.assign(call.callee!.property!, { name })
      yield call
    },
  },
]

/** `paths` are relative to `root`. The files stay as they are. */
export async function plant(paths: readonly string[], root: string): Promise<Planted> {
  const folder = join(REPOSITORY, 'node_modules/.cache', `stryker-instrumenter-${INSTRUMENTER_VERSION}`)
  await installProjectOnce(folder, ['--ignore-scripts', `${INSTRUMENTER}@${INSTRUMENTER_VERSION}`])
  const load = (path: string) => import(pathToFileURL(join(folder, 'node_modules', INSTRUMENTER, path)).href)
  const { Instrumenter } = await load('dist/src/index.js')
  // Stryker has no plugins for mutators, only this internal list.
  const { allMutators } = await load('dist/src/mutators/mutate.js')
  if (!allMutators.includes(MUTATORS[0])) allMutators.push(...MUTATORS)
  const logger = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false }
  const originals = paths.map((name) => ({ name, content: readFileSync(join(root, name), 'utf8'), mutate: true }))
  const options = { plugins: null, excludedMutations: [], ignorers: [{ shouldIgnore }] }
  const { files, mutants }: { files: typeof originals; mutants: (Mutant & { status?: string })[] } =
    await new Instrumenter(logger).instrument(originals, options)
  return {
    mutants: mutants.filter(({ status }) => status !== 'Ignored'),
    sources: Object.fromEntries(files.map(({ name, content }) => [name, content])),
  }
}

/**
 * Each prefix of the result is a uniform sample. A mutant keeps its rank when other files change, so a run can be
 * repeated after a fix.
 */
export function shuffled(mutants: readonly Mutant[], seed: string): Mutant[] {
  const rankOf = ({ fileName, location: { start, end }, replacement }: Mutant): number => {
    const key = [seed, fileName, start.line, start.column, end.line, end.column, replacement].join()
    return createHash('sha256').update(key).digest().readUIntBE(0, 6)
  }
  const ranks = new Map(mutants.map((mutant) => [mutant, rankOf(mutant)]))
  return mutants.toSorted((a, b) => ranks.get(a)! - ranks.get(b)!)
}

/**
 * Returns why a piece of code is not mutated, or undefined. No decision depends on assertions, log lines, probes or the
 * words of a message.
 */
function shouldIgnore(path: SyntaxPath): string | undefined {
  const { type, key } = path.node
  const call = type === 'ExpressionStatement' ? path.get('expression') : path
  if (call.node.type.endsWith('CallExpression') && DIAGNOSTIC_CALL.test(String(call.get('callee')))) return 'diagnostic'
  // Stryker fills an empty array with a string, which the type checker would reject.
  if (type === 'ArrayExpression' && path.node.elements?.length === 0) return 'ill-typed'
  if (type === 'ClassMethod' && key?.name === 'verify' && !path.node.async) return 'diagnostic'
  if ((type === 'StringLiteral' || type === 'TemplateLiteral') && isProse(String(path))) return 'prose'
  return undefined
}

/** A key that is joined from values has spaces too, but no word. */
function isProse(literal: string): boolean {
  const text = literal.replaceAll(/\$\{[^}]*\}/g, '')
  return text.includes(' ') && /[a-z]{2}/i.test(text)
}
