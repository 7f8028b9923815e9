/**
 * Limits the part of the response memory that reads from the object store may hold. A read holds its block until the store responds, so an
 * unresponsive store would otherwise block the consumers of local logs too.
 *
 * A filled block counts only against the response budget, because a listener closes connections with unread responses only if a reader is
 * waiting for that budget.
 */
import { ByteBudget, deferred } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import type { WhenFull } from '../read-lease.ts'
import { type BlockPool, blockBytes, type OpenSegments } from '../segment/open-segments.ts'

const REMOTE_SHARE_MAX = 3 / 4
/** A read keeps waiting after its fetch has timed out, so the number of connections does not bound the queue. */
const WAITING_MAX = 1000

export class RemoteBlocks implements BlockPool {
  readonly #pool: BlockPool
  readonly #budget: ByteBudget
  readonly #unfilled = new Set<Buffer>()
  /** The number of reads that have reserved their bytes here, and are waiting for the response budget. */
  #blockedReads = 0

  constructor(pool: OpenSegments) {
    this.#pool = pool
    this.#budget = new ByteBudget('remote reads', pool.blockBytesMax * REMOTE_SHARE_MAX)
  }

  /**
   * A read waits for other downloads even with `skip`, because a fetch with a skipped partition discards the records of its other
   * partitions. It must not wait behind a blocked read, which may need the memory that its own fetch holds. Rejects with ObjectStoreError.
   */
  async takeBlock(bytes: number, whenFull: WhenFull): Promise<Buffer | null> {
    const size = blockBytes(bytes)
    if (whenFull === 'exceed') this.#budget.takeNow(size)
    else if (!this.#budget.tryTake(size)) {
      if (whenFull === 'skip' && this.#blockedReads > 0) return null
      if (this.#budget.waiting >= WAITING_MAX)
        throw new ObjectStoreError('Too many object store reads are waiting for memory', 'unavailable')
      const admitted = deferred<void>()
      this.#budget.take(size, admitted.resolve)
      await admitted.promise
    }
    const taking = this.#pool.takeBlock(size, whenFull)
    if (taking instanceof Promise) this.#blockedReads++
    const block = await taking
    if (taking instanceof Promise) this.#blockedReads--
    if (block === null) this.#budget.give(size)
    else this.#unfilled.add(block)
    return block
  }

  markFilled(block: Buffer): void {
    if (this.#unfilled.delete(block)) this.#budget.give(block.length)
  }

  giveBlock(block: Buffer): void {
    this.markFilled(block)
    this.#pool.giveBlock(block)
  }
}
