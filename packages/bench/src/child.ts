/** Runs short-lived processes: commands whose output is needed, and load generators that print one line of JSON. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { interruption } from './interruption.ts'

export type Argv = readonly (string | number)[]

export interface CommandOptions {
  /** The timeout, after which the process is killed and the command fails. */
  readonly timeoutMs: number
  readonly environment?: Readonly<Record<string, string>>
}

/** The error for a command that could not be started or that failed. The message contains the command's output. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}

const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
/** The number of trailing characters shown from a failed command's output. */
export const COMPLAINT_LENGTH_MAX = 500

/** Resolves with the command's standard output. Rejects with CommandError. */
export async function runCommand(file: string, argv: Argv, options: CommandOptions): Promise<string> {
  const { timeoutMs, environment = {} } = options
  const { signal } = interruption
  const settings = { timeout: timeoutMs, signal, maxBuffer: OUTPUT_BYTES_MAX, env: { ...process.env, ...environment } }
  try {
    const { stdout } = await promisify(execFile)(file, argv.map(String), settings)
    return stdout
  } catch (error) {
    throw new CommandError(`${file} failed: ${complaintOf(error)}`, { cause: error })
  }
}

/**
 * Runs a load generator, and resolves with the JSON in its last output line, which contains numbers and objects of
 * numbers.
 */
export async function runGenerator(file: string, argv: Argv, options: CommandOptions): Promise<GeneratorResult> {
  const output = await runCommand(file, argv, options)
  return parseResult(file, output.trimEnd().split('\n').at(-1) ?? '')
}

/** Parses one line of a generator's output. Throws CommandError if it is not valid JSON. */
export function parseResult(file: string, line: string): GeneratorResult {
  try {
    return JSON.parse(line) as GeneratorResult
  } catch (error) {
    throw new CommandError(`${file} printed "${line}" instead of a line of JSON`, { cause: error })
  }
}

export type GeneratorResult = { readonly [name: string]: number | { readonly [name: string]: number } }

/**
 * Returns a required number from the generator's result. `name` can be a dot-separated path to a nested field, one
 * level deep.
 */
export function numberOf(result: GeneratorResult, name: string): number {
  const [outer = '', inner] = name.split('.')
  const found = result[outer]
  const value = typeof found === 'object' && inner !== undefined ? found[inner] : found
  if (typeof value === 'number') return value
  throw new CommandError(`The generator printed no "${name}": ${JSON.stringify(result)}`)
}

function complaintOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const { stderr = '', killed = false } = error as Error & { stderr?: string; killed?: boolean }
  if (killed) return `it did not end in time. ${stderr.slice(-COMPLAINT_LENGTH_MAX)}`
  return stderr.trim() === '' ? error.message : stderr.trim().slice(-COMPLAINT_LENGTH_MAX)
}
