/**
 * Plants a bug in this process by rewriting source files while Node loads them, before type stripping. The production
 * code therefore needs no switches and has no overhead, and runs unchanged except for the edits. A file that is already
 * loaded cannot be patched, so import the code under test afterwards.
 */
import { registerHooks } from 'node:module'
import { assert } from '@ottla/base'

/** The packages/ directory. */
const ROOT = new URL('../../../', import.meta.url).href

export interface Edit {
  /** The path of the file, relative to packages/. */
  readonly file: string
  readonly from: string
  readonly to: string
}

export interface PlantedBug {
  readonly name: string
  /** A one-sentence description of the incorrect behavior. */
  readonly what: string
  readonly edits: readonly Edit[]
  /** The scenario or test file that is expected to detect the bug. */
  readonly focus: string
}

export interface Planting {
  /** The files that have been patched so far. */
  readonly planted: ReadonlySet<string>
}

export function plant(bug: PlantedBug): Planting {
  const planted = new Set<string>()
  const files = new Set(bug.edits.map(({ file }) => file))
  registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context)
      const file = url.startsWith(ROOT) ? url.slice(ROOT.length) : null
      if (file === null || !files.has(file)) return loaded
      planted.add(file)
      return { ...loaded, source: edited(bug, { file, source: String(loaded.source) }) }
    },
  })
  return { planted }
}

/** Returns the source of one file with the bug's edits applied. Throws if an edit does not apply. */
export function edited({ name, edits }: PlantedBug, { file, source }: { file: string; source: string }): string {
  let text = source
  for (const { from, to } of edits.filter((edit) => edit.file === file)) {
    const parts = text.split(from)
    assert(
      parts.length === 2,
      `Cannot plant "${name}": ${file} must contain this text exactly once, but contains it ${parts.length - 1} times: ${from}`,
    )
    text = parts.join(to)
  }
  return text
}
