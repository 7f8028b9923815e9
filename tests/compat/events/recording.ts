/** The recorded outcomes of a system, in recorded/. Each line is one cell, with the version that it was run on. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Outcome } from './verdict.ts'

/** The first two are the references. Ottla's own outcomes are recorded only for the manual. */
export type RecordingName = 'kafka' | 'release' | 'ottla'

export interface CellName {
  readonly event: string
  readonly producer: string
}

type RecordedCell = CellName & Outcome & { readonly version: string }

export class Recording {
  readonly #name: RecordingName
  readonly #path: string
  readonly #cells: Map<string, RecordedCell>

  constructor(name: RecordingName) {
    this.#name = name
    this.#path = join(import.meta.dirname, 'recorded', `${name}.ndjson`)
    const lines = readFileSync(this.#path, 'utf8').match(/^\{.*/gm) ?? []
    this.#cells = new Map(lines.map((line): RecordedCell => JSON.parse(line)).map((cell) => [keyOf(cell), cell]))
  }

  get(name: CellName): RecordedCell {
    const cell = this.#cells.get(keyOf(name))
    if (cell !== undefined) return cell
    const command = `npm run interop -- events ${name.event} --on ${this.#name} --record`
    throw new Error(`Cannot find a recorded outcome of "${keyOf(name)}". Run: ${command}`)
  }

  /** Replaces these cells in the file. */
  save(cells: readonly RecordedCell[]): void {
    for (const cell of cells) this.#cells.set(keyOf(cell), cell)
    const lines = Array.from(this.#cells.values(), (cell) => `${JSON.stringify(cell)}\n`)
    writeFileSync(this.#path, lines.toSorted().join(''))
  }
}

function keyOf({ event, producer }: CellName): string {
  return `${event}: ${producer}`
}
