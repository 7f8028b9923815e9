/**
 * `npm run interop` lists the test programs that are run by hand, and `npm run interop -- NAME [ARGUMENT…]` runs one.
 * The program replaces this process, so it receives signals directly and its exit code becomes the command's exit code.
 * An unknown name results in exit code 2. `--nightly` prints the arguments of tonight's runs, as JSON.
 */
import { fileURLToPath } from 'node:url'
import { INTEROP_PROGRAMS, type InteropProgram } from './programs.ts'

const NAME_WIDTH = Math.max(...INTEROP_PROGRAMS.map(({ name }) => name.length)) + 2

function describe({ name, summary, needs, duration, usage, least, isMeasurement }: InteropProgram): string {
  const cost = `needs: ${needs.join(', ') || 'nothing'}${duration === undefined ? '' : `; takes: ${duration}`}`
  const lines = [summary, cost]
  if (least !== undefined) lines.push(`fails without: ${least}`)
  if (isMeasurement) lines.push('a measurement: it does not judge its figures')
  if (usage !== undefined) lines.push(`arguments: ${usage}`)
  return name.padEnd(NAME_WIDTH) + lines.join(`\n${' '.repeat(NAME_WIDTH)}`)
}

/** The seed is today's date in UTC, as a number, which every program accepts. */
function nightlyRunsOf({ name, usage = '', isNightly, nightlyVariant }: InteropProgram): string[] {
  if (!isNightly) return []
  const date = new Date().toISOString().slice(0, 10).replaceAll('-', '')
  const plain = usage.includes('[--seed ') ? `${name} --seed ${date}` : name
  return nightlyVariant === undefined ? [plain] : [plain, `${plain} ${nightlyVariant}`]
}

function run({ path, nodeFlags = [] }: InteropProgram, args: readonly string[]): void {
  const file = fileURLToPath(new URL(`../../tests/${path}`, import.meta.url))
  process.execve!(process.execPath, [process.execPath, ...nodeFlags, file, ...args])
}

const [name, ...args] = process.argv.slice(2)
const program = INTEROP_PROGRAMS.find((one) => one.name === name)
if (program !== undefined) run(program, args)
else if (name === '--nightly') console.log(JSON.stringify(INTEROP_PROGRAMS.flatMap(nightlyRunsOf)))
else if (name === undefined || name === '--help' || name === '-h') {
  console.log('Usage: npm run interop -- NAME [ARGUMENT…]    Details: tests/README.md\n')
  console.log(INTEROP_PROGRAMS.map(describe).join('\n'))
} else {
  const names = INTEROP_PROGRAMS.map((one) => one.name).join(', ')
  console.error(`Unknown program "${name}". Choose one of: ${names}. "npm run interop" describes them.`)
  process.exitCode = 2
}
