/**
 * Fills the values of docs/reference/limits.md from the constants in the code. Each row of that page names its constant
 * in a comment, by its package and, if the name is not unique there, its file:
 *
 *     | columns of a table | 1,000 <!-- sql COLUMNS_MAX --> |
 *     | nesting of a value | 500 <!-- schemas/byte-reader DEPTH_MAX --> |
 */
import type { SourceUnit } from '../tidy/source.ts'

const VALUE_CELL = /\| [^|<\n]*<!-- (\w+)(?:\/([\w-]+))? ([A-Z\d_]+) -->/g
const TIME_UNITS = [
  ['days', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const
const BYTE_UNITS = [
  ['GiB', 2 ** 30],
  ['MiB', 2 ** 20],
  ['KiB', 2 ** 10],
  ['bytes', 1],
] as const

/** Throws if a row names a constant that does not exist, or whose value is not a product of numbers. */
export function limitsPage(page: string, units: readonly Pick<SourceUnit, 'path' | 'isTest' | 'source'>[]): string {
  return page.replaceAll(VALUE_CELL, (cell, folder: string, file: string | undefined, name: string) => {
    const declaration = new RegExp(`^(?:export )?const ${name} = ([\\d_]+(?: \\*\\*? [\\d_]+)*)$`, 'm')
    const found = units
      .filter(({ path, isTest }) => !isTest && path.startsWith(`packages/${folder}/`))
      .filter(({ path }) => file === undefined || path.endsWith(`/${file}.ts`))
      .flatMap(({ source }) => declaration.exec(source.text)?.[1] ?? [])
    const comment = cell.slice(cell.indexOf('<!--'))
    if (found.length === 1) return `| ${shown(product(found[0]!), name)} ${comment}`
    throw new Error(`docs/reference/limits.md: ${comment} matches ${found.length} constants. Correct or remove its row`)
  })
}

function product(expression: string): number {
  const factors = expression.replaceAll('_', '').split(' * ')
  const powers = factors.map((factor) => factor.split(' ** ').map(Number))
  return powers.reduce((result, [base, exponent = 1]) => result * base! ** exponent, 1)
}

/** The name of a constant contains its unit. */
function shown(value: number, name: string): string {
  const units = /_MS(_|$)/.test(name) ? TIME_UNITS : /(^|_)BYTES(_|$)/.test(name) ? BYTE_UNITS : []
  const [unit, size] = units.find(([, one]) => value % one === 0) ?? ['', 1]
  return `${(value / size).toLocaleString('en-US')} ${unit}`.trimEnd()
}
