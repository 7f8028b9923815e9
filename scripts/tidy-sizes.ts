/**
 * Checks the size of files and functions. Sizes above the target are listed, and sizes above the maximum fail the check. Functions are
 * measured in statements, because a long literal with one property per line is easy to read. A file with a single responsibility may be
 * long. The maximum only catches files that have grown without a review.
 */
import { type Node, SyntaxKind } from 'typescript/unstable/ast'
import { isFunction } from './tidy-bindings.ts'
import { descendants, type Finding, lineOf, type SourceUnit } from './tidy-source.ts'

const FILE_LINES_GOAL = 300
const FILE_LINES_MAX = 1000
const FUNCTION_STATEMENTS_GOAL = 20
const FUNCTION_STATEMENTS_MAX = 50

type Unit = 'lines' | 'statements'

interface Measured {
  readonly path: string
  readonly line: number
  readonly name: string
  readonly size: number
}

export interface SizeReport {
  readonly findings: Finding[]
  readonly text: string
}

export function sizeReport(units: readonly SourceUnit[]): SizeReport {
  const files = units.map(measureFile)
  const functions = units.flatMap(measureFunctions)
  const findings = [
    ...tooLong(files, { sizeMax: FILE_LINES_MAX, unit: 'lines', what: 'a file' }),
    ...tooLong(functions, { sizeMax: FUNCTION_STATEMENTS_MAX, unit: 'statements', what: 'a function' }),
  ]
  const text = [
    summary('files', files, 'lines'),
    ...listed(files, FILE_LINES_GOAL, 'lines'),
    summary('functions', functions, 'statements'),
    ...listed(functions, FUNCTION_STATEMENTS_GOAL, 'statements'),
  ].join('\n')
  return { findings, text }
}

function measureFile({ path, source }: SourceUnit): Measured {
  const size = source.getLineStarts().length - (source.text.endsWith('\n') ? 1 : 0)
  return { path, line: 1, name: path, size }
}

function measureFunctions(unit: SourceUnit): Measured[] {
  const functions = descendants(unit.source).filter((node) => isFunction(node) && !listsTests(node))
  return functions.map((node) => ({
    path: unit.path,
    line: lineOf(unit.source, node.getStart(unit.source)),
    name: nameOf(node),
    size: descendants(node).filter(isStatement).length,
  }))
}

function isStatement({ kind }: Node): boolean {
  return SyntaxKind[kind]!.endsWith('Statement')
}

/** Whether the node is the callback of a `describe` or a contract suite. These are lists of tests, so their length does not matter. */
function listsTests(node: Node): boolean {
  const { statements = [] } = (node as Node & { body: Node & { statements?: readonly Node[] } }).body
  return statements.some((statement) => /^(test|describe|it)\b/.test(statement.getText()))
}

function nameOf(node: Node): string {
  const named = node as Node & { name?: Node }
  const owner = node.parent as Node & { name?: Node }
  const name = named.name ?? (owner.kind === SyntaxKind.VariableDeclaration ? owner.name : undefined)
  return name?.getText() ?? (node.kind === SyntaxKind.Constructor ? 'constructor' : 'a function value')
}

function tooLong(
  measured: readonly Measured[],
  { sizeMax, unit, what }: { sizeMax: number; unit: Unit; what: string },
): Finding[] {
  return measured
    .filter(({ size }) => size > sizeMax)
    .map(({ path, line, name, size }) => ({
      path,
      line,
      rule: 'size',
      message: `${name} has ${size} ${unit}; ${what} has at most ${sizeMax}`,
    }))
}

function summary(what: string, measured: readonly Measured[], unit: Unit): string {
  const sizes = measured.map(({ size }) => size).sort((left, right) => left - right)
  const at = (share: number) => sizes[Math.max(0, Math.ceil(sizes.length * share) - 1)] ?? 0
  return `${sizes.length} ${what}: ${unit} p50 ${at(0.5)}, p90 ${at(0.9)}, max ${at(1)}`
}

function listed(measured: readonly Measured[], goal: number, unit: Unit): string[] {
  const long = measured.filter(({ size }) => size > goal).sort((left, right) => right.size - left.size)
  return long.map(
    ({ path, line, name, size }) => `  ${size} ${unit}: ${path === name ? path : `${path}:${line} ${name}`}`,
  )
}
