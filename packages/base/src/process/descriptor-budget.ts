/**
 * Shares the file descriptors of the process among connections and files. Nothing is counted here: the kernel always
 * assigns the lowest free descriptor, so a high number shows that all lower ones are in use, by any part of the
 * process.
 *
 * | descriptors         | used by                                                                                       |
 * | ------------------- | --------------------------------------------------------------------------------------------- |
 * | low                 | anything, including files that are open only because they may be needed again                 |
 * | scarce              | connections and files in use. Reaching them closes idle files, which frees low descriptors    |
 * | reserved, the last  | files in use, whose number is bounded. A connection that gets one of them is closed           |
 *
 * If no descriptor were free, a log would go offline, and libuv would close new connections without reporting an error.
 */
import { openFilesMax, presentOpenFilesMax } from './process-limits.ts'

/**
 * The reserve covers the concurrent fsyncs and reads, the journal, and the start of a thread. It grows with the limit.
 */
const RESERVED = { countMin: 32, countMax: 256, share: 1 / 32 }
/**
 * A connection keeps its scarce descriptor, and frees dozens of low ones. So this fraction lasts until all idle files
 * are closed.
 */
const SCARCE_SHARE = 1 / 64

export class DescriptorBudget {
  readonly #readMax: () => number | null
  readonly #reclaimers = new Set<() => void>()
  /** Null until first use. */
  #filesMax: number | null = null

  constructor(readMax: () => number | null = presentOpenFilesMax) {
    this.#readMax = readMax
  }

  /** The open file limit of the process. */
  get filesMax(): number {
    this.#filesMax ??= this.#readMax() ?? openFilesMax()
    return this.#filesMax
  }

  get #firstReserved(): number {
    const { filesMax } = this
    return filesMax - Math.min(RESERVED.countMax, RESERVED.countMin + filesMax * RESERVED.share)
  }

  /** Whether a file with this descriptor must be closed as soon as it is idle. */
  isScarce(descriptor: number): boolean {
    return descriptor >= this.#firstReserved - this.filesMax * SCARCE_SHARE
  }

  /** Registers a function that closes some idle files. It is called when a connection gets a scarce descriptor. */
  onScarce(reclaim: () => void): Disposable {
    this.#reclaimers.add(reclaim)
    return { [Symbol.dispose]: () => void this.#reclaimers.delete(reclaim) }
  }

  /** Whether an accepted connection may keep its descriptor, which is null on platforms that do not report it. */
  admitsConnection(descriptor: number | null): boolean {
    if (descriptor === null || !this.isScarce(descriptor)) return true
    // An operator may have raised the limit.
    this.#filesMax = this.#readMax() ?? this.#filesMax
    if (this.isScarce(descriptor)) for (const reclaim of this.#reclaimers) reclaim()
    return descriptor < this.#firstReserved
  }
}
