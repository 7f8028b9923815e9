/**
 * Determines the unit of the block counts that statfs returns. That unit is `frsize`. `bsize` is the preferred transfer
 * size, which is 256 times as large on virtiofs, the file system of the bind mounts of Docker Desktop and Lima.
 */
import { fs } from '../node-modules.ts'

/** The result of statfs. Older versions of Node omit `frsize`. */
interface Blocks {
  readonly blocks: number
  readonly bsize: number
  readonly frsize?: number | undefined
}

/** A `bsize` up to this size is the unit too. Local file systems report it, so they never need `df`. */
const PLAIN_BLOCK_BYTES_MAX = 4096
const DF_MS_MAX = 10_000

export class BlockSizes {
  /**
   * The units that were derived from `df`, by device. It runs once for each file system, usually when the broker
   * starts.
   */
  readonly #derived = new Map<number, number>()

  /** Returns the unit in bytes, or `bsize` until `df` has ended. Throws if the path does not exist. */
  of(path: string, { blocks, bsize, frsize }: Blocks): number {
    if (frsize !== undefined && frsize > 0) return frsize
    if (process.platform !== 'linux' || bsize <= PLAIN_BLOCK_BYTES_MAX || blocks === 0) return bsize
    const { dev } = fs.statSync(path)
    if (!this.#derived.has(dev)) {
      this.#derived.set(dev, bsize)
      // The unit is a power of two. Rounding is needed, because the size of a pool may change between the two
      // measurements.
      measureByDf(path, (totalBytes) => this.#derived.set(dev, 2 ** Math.round(Math.log2(totalBytes / blocks))))
    }
    return this.#derived.get(dev)!
  }
}

/**
 * Reports nothing if `df` is missing or fails. BusyBox's `stat` would be simpler to parse, but it does not report
 * `frsize`.
 */
function measureByDf(path: string, onSize: (totalBytes: number) => void): void {
  const onEnd = (error: Error | null, output: string): void => {
    const kibibytes = Number(/ (\d+) +\d+ +-?\d+ +\d+% /.exec(output)?.[1])
    if (error === null && kibibytes > 0) onSize(kibibytes * 1024)
  }
  try {
    process
      .getBuiltinModule('node:child_process')
      .execFile('df', ['-P', '-k', '--', path], { timeout: DF_MS_MAX }, onEnd)
  } catch {
    // The process may not start other processes.
  }
}
