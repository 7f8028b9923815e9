/**
 * Simulates a power failure for a killed broker by dropping everything after the last fsync of each segment and journal
 * file. The broker runs with a library that records the synced sizes (synced-sizes.c). A journal is truncated after its
 * last synced group, and recovery treats the truncated tail like the original zero padding.
 */
import { existsSync, readdirSync, readFileSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { compileC } from '../../support/c-compiler.ts'

const SOURCE = fileURLToPath(new URL('synced-sizes.c', import.meta.url))
const LOSING = /(\/\d{20}\.log|\/\.ottla_journal_[^/]*)$/

export class Power {
  /** The prefix of the broker's command line. */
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
    await compileC(['-shared', '-fPIC', '-o', library, SOURCE, '-ldl'])
    const wrapper = ['env', `LD_PRELOAD=${library}`, `SYNCED_SIZES=${notes}`, `SYNCED_DIRECTORY=${dataDir}`]
    return new Power({ wrapper, notes, dataDir })
  }

  /**
   * Simulates the power failure. Call it only while no process uses the directory. Returns the number of bytes lost.
   */
  fail(): number {
    const lines = existsSync(this.#notes) ? readFileSync(this.#notes, 'utf8').trimEnd().split('\n') : []
    const synced = new Map<string, number>()
    for (const line of lines) {
      const path = line.slice(line.indexOf(' ') + 1)
      // An fsync during a syncfs may have covered more.
      const bytesMin = line.startsWith('+') ? (synced.get(path) ?? 0) : 0
      synced.set(path, Math.max(bytesMin, Number.parseInt(line, 10)))
    }
    let lost = 0
    for (const name of readdirSync(this.#dataDir, { recursive: true, encoding: 'utf8' })) {
      const path = join(this.#dataDir, name)
      if (!LOSING.test(path)) continue
      const { size } = statSync(path)
      const left = Math.min(size, synced.get(path) ?? 0)
      if (left === size) continue
      // The zero padding at the end of a journal is not data.
      lost +=
        readFileSync(path)
          .subarray(left)
          .findLastIndex((byte) => byte !== 0) + 1
      truncateSync(path, left)
    }
    return lost
  }
}
