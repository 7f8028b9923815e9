/** Runs the parts of a program as tests of Node's runner, which reports them and sets the exit code. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import { errorMessageOf } from '@ottla/base'
import { maySkip } from './least-work.ts'
import { type Part, type Step, type Transcript, transcriptText } from './transcript.ts'

/** Thrown if a part cannot run on this machine, because a tool or a package is missing. */
export class SkipError extends Error {
  override readonly name = 'SkipError'
}

export interface Named {
  readonly name: string
  /**
   * Runs the part, and appends its commands to the steps. A string that it returns is shown as its findings. Throws
   * SkipError if the part cannot run.
   */
  readonly run: (steps: Step[]) => Promise<unknown>
}

export interface RunPartsOptions {
  /** Only parts whose names contain one of these words run. By default, all parts run. */
  readonly wanted?: readonly string[]
  /** Written if it has a path. */
  readonly transcript?: Omit<Transcript, 'parts'> & { readonly path: string | undefined }
}

interface PartInProgress extends Part {
  outcome: Part['outcome']
  note: string
  readonly steps: Step[]
}

/** Runs the parts one after another, also after a failure. Returns whether a part has passed, and none has failed. */
export async function runParts(all: readonly Named[], options: RunPartsOptions = {}): Promise<boolean> {
  const { wanted = [], transcript } = options
  const parts: Part[] = []
  process.on('uncaughtException', crash).on('unhandledRejection', crash)
  for (const named of chosenParts(all, wanted)) {
    // The runner cancels a part that is still waiting when the event loop has drained.
    const part: PartInProgress = { name: named.name, outcome: 'failed', note: 'It has never ended', steps: [] }
    parts.push(part)
    await test(named.name, (t) => runPart(named, t, part))
  }
  if (transcript?.path !== undefined) writeFileSync(transcript.path, transcriptText({ ...transcript, parts }))
  const outcomes = parts.map(({ outcome }) => outcome).filter((outcome) => outcome !== 'skipped')
  assert.ok(outcomes.length > 0, 'Nothing was tested')
  return !outcomes.includes('failed')
}

/** Filters the parts by name. Throws if a filter matches nothing, because an empty run would look like a success. */
export function chosenParts<T extends { readonly name: string }>(all: readonly T[], wanted: readonly string[]): T[] {
  for (const word of wanted) {
    if (!all.some(({ name }) => name.includes(word)))
      throw new Error(`Cannot run "${word}": no part has a name that contains it`)
  }
  return all.filter(({ name }) => wanted.length === 0 || wanted.some((word) => name.includes(word)))
}

async function runPart({ run }: Named, t: TestContext, part: PartInProgress): Promise<void> {
  try {
    const findings = await run(part.steps)
    part.outcome = 'passed'
    part.note = typeof findings === 'string' ? findings : ''
    if (part.note !== '') t.diagnostic(part.note)
  } catch (error) {
    part.note = errorMessageOf(error)
    if (error instanceof SkipError && maySkip()) {
      part.outcome = 'skipped'
      return t.skip(part.note)
    }
    // The runner prints its errors only when the event loop has drained, which may be half an hour later, or never.
    t.diagnostic(inspect(error))
    throw error
  }
}

/** The runner would catch an uncaught error, and start the next part beside the one that is still running. */
function crash(error: unknown): never {
  console.error(error)
  process.exit(1)
}
