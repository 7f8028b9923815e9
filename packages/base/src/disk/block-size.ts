/**
 * Determines the unit of the block counts that statfs returns. That unit is `frsize`. `bsize` is the preferred transfer size, which is 256
 * times as large on virtiofs, the file system of the bind mounts of Docker Desktop and Lima.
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
const DF_MS_MAX = 1_000

export class BlockSizes {
  /** The units that were derived from `df`, by device. It runs once for each file system, usually when the broker starts. */
  readonly #derived = new Map<number, number>()

  /** Returns the unit in bytes. Throws if the path does not exist. */
  of(path: string, { blocks, bsize, frsize }: Blocks): number {
    if (frsize !== undefined && frsize > 0) return frsize
    if (process.platform !== 'linux' || bsize <= PLAIN_BLOCK_BYTES_MAX || blocks === 0) return bsize
    const { dev } = fs.statSync(path)
    if (!this.#derived.has(dev)) {
      const totalBytes = totalBytesByDf(path)
      // The unit is a power of two. Rounding is needed, because the size of a pool may change between the two measurements.
      this.#derived.set(dev, totalBytes === null ? bsize : 2 ** Math.round(Math.log2(totalBytes / blocks)))
    }
    return this.#derived.get(dev)!
  }
}

/** Returns null if `df` is missing or fails. BusyBox's `stat` would be simpler to parse, but it does not report `frsize`. */
function totalBytesByDf(path: string): number | null {
  try {
    const output = process.getBuiltinModule('node:child_process').execFileSync('df', ['-P', '-k', '--', path], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: DF_MS_MAX,
    })
    const kibibytes = Number(/ (\d+) +\d+ +-?\d+ +\d+% /.exec(output)?.[1])
    return kibibytes > 0 ? kibibytes * 1024 : null
  } catch {
    return null
  }
}
