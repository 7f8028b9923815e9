/** An action of one of Kafka's tools. The manual lists those that differ. */
import type { Difference } from './comparison.ts'
import type { Side } from './side.ts'

interface Row {
  /** The name of the script in Kafka's `bin/`, without `.sh`. */
  readonly script: string
  /** The action, as Markdown. */
  readonly action: string
}

export interface ComparedAction extends Row {
  /** Runs once for each cluster. It may depend on the earlier actions of its script. */
  readonly run: (side: Side) => Promise<unknown>
  readonly differences: readonly Difference[]
}

/** An action that cannot be compared, for example because it connects to no broker. */
export interface OtherAction extends Row {
  readonly remark: string
}

export type Action = ComparedAction | OtherAction

/** Returns the function that defines the actions of a script. */
export function actionsOf(script: string) {
  return (action: string, run: ComparedAction['run'], ...differences: readonly Difference[]): Action => ({
    script,
    action,
    run,
    differences,
  })
}

/** By default, the text after the name of an exception, whose class must be the same. */
export function wording(text = /(?<=Exception: )(?!org\.|java\.).*/): Difference {
  return { reason: 'Errors are worded differently', text }
}

/** A link to a section of the list of all differences. */
export function explained(text: string, section: string): string {
  return `[${text}](#${section})`
}

/** For `Side.until`: the output must not contain this. */
export function lacks(pattern: RegExp): (output: string) => boolean {
  return (output) => !pattern.test(output)
}
