/**
 * Lists and runs the programs in tests/ that the test runner does not run.
 *
 *   main.ts LIST                    describes the programs of an npm script: interop, measure or record
 *   main.ts LIST NAME [ARGUMENT…]   runs one; an unknown name results in exit code 2
 *   main.ts interop --nightly       prints the arguments of tonight's runs, as JSON
 *
 * The program replaces this process, so it receives signals directly and its exit code becomes the command's exit code.
 */
import { fileURLToPath } from 'node:url'
import { MEASUREMENTS } from './measurements.ts'
import { INTEROP_PROGRAMS, type InteropProgram } from './programs.ts'
import { RECORDERS } from './recorders.ts'

/** The programs of each npm script. */
export const LISTS: Readonly<Record<string, readonly InteropProgram[]>> = {
  interop: INTEROP_PROGRAMS,
  measure: MEASUREMENTS,
  record: RECORDERS,
}

const NAME_WIDTH = Math.max(...Object.values(LISTS).flatMap((list) => list.map(({ name }) => name.length))) + 2

function main([list = '', name, ...args]: readonly string[]): void {
  const programs = LISTS[list]
  if (programs === undefined) throw new Error(`The first argument must be one of: ${Object.keys(LISTS).join(', ')}`)
  const program = programs.find((one) => one.name === name)
  if (program !== undefined) run(program, args)
  else if (name === '--nightly') console.log(JSON.stringify(programs.flatMap(nightlyRunsOf)))
  else if (name === undefined || name === '--help' || name === '-h') {
    console.log(`Usage: npm run ${list} -- NAME [ARGUMENT…]    Details: tests/README.md\n`)
    console.log(programs.map(describe).join('\n'))
  } else {
    const other = Object.keys(LISTS).find((key) => LISTS[key]!.some((one) => one.name === name))
    const advice =
      other === undefined
        ? `Choose one of: ${programs.map((one) => one.name).join(', ')}. "npm run ${list}" describes them.`
        : `Run "npm run ${other} -- ${name}".`
    console.error(`Unknown program "${name}". ${advice}`)
    process.exitCode = 2
  }
}

function run({ path, nodeFlags = [] }: InteropProgram, args: readonly string[]): void {
  const file = fileURLToPath(new URL(`../../tests/${path}`, import.meta.url))
  process.execve!(process.execPath, [process.execPath, ...nodeFlags, file, ...args])
}

/** The seed is today's date in UTC, as a number, which every program accepts. */
function nightlyRunsOf({ name, usage = '', isNightly, nightlyVariant }: InteropProgram): string[] {
  if (!isNightly) return []
  const date = new Date().toISOString().slice(0, 10).replaceAll('-', '')
  const plain = usage.includes('[--seed ') ? `${name} --seed ${date}` : name
  return nightlyVariant === undefined ? [plain] : [plain, `${plain} ${nightlyVariant}`]
}

function describe({ name, summary, needs, duration, usage, least }: InteropProgram): string {
  const cost = `needs: ${needs.join(', ') || 'nothing'}${duration === undefined ? '' : `; takes: ${duration}`}`
  const lines = [summary, cost]
  if (least !== undefined) lines.push(`fails without: ${least}`)
  if (usage !== undefined) lines.push(`arguments: ${usage}`)
  return name.padEnd(NAME_WIDTH) + lines.join(`\n${' '.repeat(NAME_WIDTH)}`)
}

if (import.meta.main) main(process.argv.slice(2))
