/** The recorded outcomes of a system, in recorded/. Each line is one cell, with the version that it was run on. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { releases } from '../../support/releases.ts'
import { type Outcome, sumOf } from './verdict.ts'

/** The version that each recording must have. */
export const RECORDED_VERSIONS = {
  kafka: KAFKA_VERSION,
  /** A release candidate is no reference. */
  release: releases().findLast(({ name }) => /^[\d.]+$/.test(name))!.name,
  /** It stays when a release is recorded, so that what a busy machine did to those runs excuses nothing. */
  baseline: '0.8.0',
  /** The yardstick for the events of disks. 0.8.0 lost records in them, where this release only waited. */
  disks: '0.7.0',
}

export type RecordingName = keyof typeof RECORDED_VERSIONS

export interface CellName {
  readonly event: string
  readonly client: string
}

type RecordedCell = CellName & Outcome & { readonly version: string }

export class Recording {
  readonly #name: RecordingName
  readonly #path: string
  readonly #cells: Map<string, RecordedCell>

  constructor(name: RecordingName, directory = join(import.meta.dirname, 'recorded')) {
    this.#name = name
    this.#path = join(directory, `${name}.ndjson`)
    const lines = readFileSync(this.#path, 'utf8').match(/^\{.*/gm) ?? []
    this.#cells = new Map(lines.map((line): RecordedCell => JSON.parse(line)).map((cell) => [keyOf(cell), cell]))
  }

  get cells(): RecordedCell[] {
    return [...this.#cells.values()]
  }

  get(name: CellName): RecordedCell {
    const cell = this.#cells.get(keyOf(name))
    if (cell !== undefined) return cell
    const command = `npm run interop -- events ${name.event} --on ${this.#name} --runs 3 --record`
    throw new Error(`Cannot find a recorded outcome of "${keyOf(name)}". Run: ${command}`)
  }

  /** Whether the cell is recorded for the version that this recording must have. */
  has(name: CellName): boolean {
    return this.#cells.get(keyOf(name))?.version === RECORDED_VERSIONS[this.#name]
  }

  /**
   * Writes the cells to the file, where they replace those of another version. A cell is recorded only once for a
   * version, because enough further runs would show any harm, and so excuse it.
   */
  add(cells: readonly (CellName & { readonly runs: readonly Outcome[] })[]): void {
    const version = RECORDED_VERSIONS[this.#name]
    const recorded = cells.find((cell) => this.has(cell))
    if (recorded !== undefined) throw new Error(`Cannot record "${keyOf(recorded)}" on ${version} a second time`)
    for (const { event, client, runs } of cells)
      this.#cells.set(keyOf({ event, client }), { event, client, version, ...sumOf(runs) })
    const lines = Array.from(this.#cells.values(), (cell) => `${JSON.stringify(cell)}\n`)
    writeFileSync(this.#path, lines.toSorted().join(''))
  }
}

function keyOf({ event, client }: CellName): string {
  return `${event}: ${client}`
}
