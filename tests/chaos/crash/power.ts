/**
 * Lets a killed broker lose what a loss of power would take from its segments and its journal: everything behind the last sync of each
 * file. The broker runs with a library that notes these sizes (synced-sizes.c). A journal is cut behind its last synced group, which reads as
 * the zeros that were there.
 */
import { existsSync, readdirSync, readFileSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { assert } from '@ottla/base'
import { run } from '../../support/processes.ts'

const SOURCE = fileURLToPath(new URL('synced-sizes.c', import.meta.url))
const LOSING = /(\/\d{20}\.log|\/\.ottla_journal_[^/]*)$/

export class Power {
  /** In front of the broker's command. */
  readonly wrapper: readonly string[]
  readonly #notes: string
  readonly #dataDir: string

  private constructor(parts: { wrapper: readonly string[]; notes: string; dataDir: string }) {
    this.wrapper = parts.wrapper
    this.#notes = parts.notes
    this.#dataDir = parts.dataDir
  }

  /** Compiles the library beside the data directory. */
  static async on(dataDir: string): Promise<Power> {
    const [library, notes] = [`${dataDir}.so`, `${dataDir}.synced`]
    const { exitCode, errors } = await run('cc', ['-shared', '-fPIC', '-o', library, SOURCE, '-ldl'])
    assert(exitCode === 0, `Cannot compile ${SOURCE}: ${errors}`)
    return new Power({ wrapper: ['env', `LD_PRELOAD=${library}`, `SYNCED_SIZES=${notes}`], notes, dataDir })
  }

  /** No process uses the directory. Returns the number of bytes that were lost. */
  fail(): number {
    const lines = existsSync(this.#notes) ? readFileSync(this.#notes, 'utf8').trimEnd().split('\n') : []
    const synced = new Map(lines.map((line) => [line.slice(line.indexOf(' ') + 1), Number.parseInt(line, 10)]))
    let lost = 0
    for (const name of readdirSync(this.#dataDir, { recursive: true, encoding: 'utf8' })) {
      const path = join(this.#dataDir, name)
      if (!LOSING.test(path)) continue
      const { size } = statSync(path)
      const left = Math.min(size, synced.get(path) ?? 0)
      if (left === size) continue
      // The zeros at the end of a journal are no data.
      lost +=
        readFileSync(path)
          .subarray(left)
          .findLastIndex((byte) => byte !== 0) + 1
      truncateSync(path, left)
    }
    return lost
  }
}
