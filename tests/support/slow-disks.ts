/**
 * Delays the fsyncs of other processes in chosen directories, with the library slow-disks.c. Needs Linux and a C
 * compiler.
 */
import { realpathSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { compileC } from './c-compiler.ts'
import { TempDirectory } from './temp-directory.ts'

export class SlowDisks implements Disposable {
  readonly #directory = new TempDirectory('slow-disks')
  readonly #delaysMs = new Map<string, number>()
  /** The variables with which a process must be started. */
  readonly environment = { LD_PRELOAD: this.#directory.of('slow-disks.so'), SLOW_DISKS: this.#directory.of('delays') }

  static async build(): Promise<SlowDisks> {
    const disks = new SlowDisks()
    const source = join(import.meta.dirname, 'slow-disks.c')
    await compileC(['-shared', '-fPIC', '-o', disks.environment.LD_PRELOAD, source])
    return disks
  }

  private constructor() {}

  /** Applies to each later fsync in or below the directory. 0 ends the delay. Infinity blocks until the next call. */
  delay(directory: string, delayMs: number): void {
    this.#delaysMs.set(realpathSync(directory), delayMs)
    const lines = Array.from(this.#delaysMs, ([path, ms]) => `${Number.isFinite(ms) ? ms : -1} ${path}`)
    renameSync(this.#directory.write('next', lines), this.environment.SLOW_DISKS)
  }

  [Symbol.dispose](): void {
    this.#directory[Symbol.dispose]()
  }
}
