/**
 * Runs named parts one after another, prints a line for each, and writes the transcript. A part fails if it throws.
 * The remaining parts still run.
 */
import { writeFileSync } from 'node:fs'
import { maySkip } from './least-work.ts'
import { type Outcome, type Part, type Step, transcriptText } from './transcript.ts'

/** Thrown if a part cannot run on this machine, because a tool or a package is missing. */
export class SkipError extends Error {
  override readonly name = 'SkipError'
}

/** Whether the error skips its part. Otherwise the part has failed. */
export function isSkip(error: unknown): boolean {
  return error instanceof SkipError && maySkip()
}

export interface Named {
  readonly name: string
  /**
   * Runs the part, and appends its commands to the steps. Returns its findings, or an empty string if there are none.
   * Throws SkipError if the part cannot run.
   */
  readonly run: (steps: Step[]) => Promise<string>
}

export interface RunPartsOptions {
  readonly title: string
  readonly facts: readonly string[]
  /** Only parts whose names contain one of these words run. If the list is empty, all parts run. */
  readonly wanted: readonly string[]
  readonly transcriptPath?: string
}

/** Returns the exit code: 0 if a part has passed, and none has failed. */
export async function runParts(all: readonly Named[], options: RunPartsOptions): Promise<number> {
  const { wanted, transcriptPath } = options
  const chosen = chosenParts(all, wanted)
  const parts: Part[] = []
  for (const named of chosen) {
    const startMs = performance.now()
    const part = await runPart(named)
    parts.push(part)
    const { name, outcome, note = '' } = part
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    process.stdout.write(`${outcome.padEnd(8)} ${name} (${seconds} s)${note === '' ? '' : `: ${note}`}\n`)
  }
  if (transcriptPath !== undefined) writeFileSync(transcriptPath, transcriptText({ ...options, parts }))
  const { text, exitCode } = verdictOf(parts.map(({ outcome }) => outcome))
  process.stdout.write(`${text}\n`)
  return exitCode
}

/** Returns the last line and the exit code of a program whose parts had these outcomes. */
export function verdictOf(outcomes: readonly Outcome[]): { text: string; exitCode: number } {
  const count = (wanted: Outcome): number => outcomes.filter((outcome) => outcome === wanted).length
  const [passed, failed] = [count('passed'), count('failed')]
  const text = `${passed} passed, ${count('skipped')} skipped, ${failed} failed`
  if (passed + failed === 0) return { text: `Nothing was tested: ${text}`, exitCode: 1 }
  return { text, exitCode: failed === 0 ? 0 : 1 }
}

/** Filters the parts by name. Throws if a filter matches nothing, because an empty run would look like a success. */
export function chosenParts<T extends { readonly name: string }>(all: readonly T[], wanted: readonly string[]): T[] {
  for (const word of wanted) {
    if (!all.some(({ name }) => name.includes(word)))
      throw new Error(`Cannot run "${word}": no part has a name that contains it`)
  }
  return all.filter(({ name }) => wanted.length === 0 || wanted.some((word) => name.includes(word)))
}

async function runPart(named: Named): Promise<Part> {
  const { name } = named
  const steps: Step[] = []
  try {
    const note = await named.run(steps)
    return { name, outcome: 'passed', steps, note }
  } catch (error) {
    const note = error instanceof Error ? error.message : String(error)
    return { name, outcome: isSkip(error) ? 'skipped' : 'failed', note, steps }
  }
}
