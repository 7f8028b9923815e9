/**
 * Limits the part of the response memory that reads from the object store may hold. A read holds its block until the store responds, so an
 * unresponsive store would otherwise block the consumers of local logs too.
 *
 * A filled block counts only against the response budget, because a listener closes connections with unread responses only if a reader is
 * waiting for that budget.
 */
import { ByteBudget, deferred } from '@ottla/base'
import type { WhenFull } from '../read-lease.ts'
import { type BlockPool, blockBytes, type OpenSegments } from '../segment/open-segments.ts'

const REMOTE_SHARE_MAX = 3 / 4

export class RemoteBlocks implements BlockPool {
  readonly #pool: BlockPool
  readonly #budget: ByteBudget
  readonly #unfilled = new Set<Buffer>()

  constructor(pool: OpenSegments) {
    this.#pool = pool
    this.#budget = new ByteBudget('remote reads', pool.blockBytesMax * REMOTE_SHARE_MAX)
  }

  async takeBlock(bytes: number, whenFull: WhenFull): Promise<Buffer | null> {
    const size = blockBytes(bytes)
    if (whenFull === 'exceed') this.#budget.takeNow(size)
    else if (!this.#budget.tryTake(size)) {
      if (whenFull === 'skip') return null
      const admitted = deferred<void>()
      this.#budget.take(size, admitted.resolve)
      await admitted.promise
    }
    const block = await this.#pool.takeBlock(size, whenFull)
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
