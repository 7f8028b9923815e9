/**
 * A set of offsets, stored as consecutive runs. A run takes about two bytes, regardless of its length, so millions of
 * scattered offsets fit into a few megabytes. Runs are packed in immutable blocks; an operation unpacks only the blocks
 * that it touches. It performs no I/O.
 *
 * The encoding is a sequence of blocks in ascending order. All numbers are packed (packed-numbers.ts):
 *
 *   first offset | last − first | offsets | runs | length of the rest | for each run: distance from the end of the previous one, last − first
 */
import { firstIndex } from './first-index.ts'
import { NumberReader, packNumbers } from './packed-numbers.ts'

export interface OffsetRange {
  readonly first: number
  /** The last offset of the range, inclusive. */
  readonly last: number
}

interface Block extends OffsetRange {
  readonly size: number
  readonly runCount: number
  readonly packed: Uint8Array
}

const BLOCK_RUNS_MAX = 256
/** The maximum size of a block header, which consists of five varints. */
const HEADER_BYTES_MAX = 28

export class OffsetSet {
  /** The blocks in ascending order. No two runs are adjacent, even across blocks. */
  #blocks: Block[] = []
  #size = 0
  #runCount = 0
  #unpacked: { readonly block: Block; readonly runs: readonly OffsetRange[] } | null = null

  static decode(bytes: Uint8Array): OffsetSet {
    const set = new OffsetSet()
    const blocks: Block[] = []
    // Copy the bytes, because the caller may reuse its buffer.
    for (const reader = new NumberReader(new Uint8Array(bytes)); !reader.isAtEnd;) {
      const first = reader.next()
      const [last, size, runCount] = [first + reader.next(), reader.next(), reader.next()]
      blocks.push({ first, last, size, runCount, packed: reader.bytes(reader.next()) })
    }
    set.#replace({ from: 0, to: 0 }, blocks)
    return set
  }

  /** The number of offsets. */
  get size(): number {
    return this.#size
  }

  get runCount(): number {
    return this.#runCount
  }

  /** The highest offset plus one, or 0 if the set is empty. */
  get end(): number {
    return (this.#blocks.at(-1)?.last ?? -1) + 1
  }

  /** Returns a copy that shares the immutable blocks with this set. */
  clone(): OffsetSet {
    const copy = new OffsetSet()
    copy.#blocks = this.#blocks.slice()
    copy.#size = this.#size
    copy.#runCount = this.#runCount
    return copy
  }

  /** Adds the ranges, which must be sorted by first offset. They may overlap each other and existing offsets. */
  add(ranges: readonly OffsetRange[]): void {
    for (let i = 0; i < ranges.length;) {
      const from = Math.max(0, Math.min(this.#indexOf(ranges[i]!.first - 1), this.#blocks.length - 1))
      const added: OffsetRange[] = []
      let to = Math.min(from + 1, this.#blocks.length)
      do {
        const range = ranges[i++]!
        added.push(range)
        while (to < this.#blocks.length && this.#blocks[to]!.first <= range.last + 1) to++
      } while (i < ranges.length && ranges[i]!.first < (this.#blocks[to]?.first ?? Infinity))
      const known = this.#blocks.slice(from, to).flatMap((block) => this.#runsOf(block))
      this.#replace({ from, to }, blocksOf(joined([...known, ...added].sort((a, b) => a.first - b.first))))
    }
  }

  /** Adds the offsets of another set. Only the blocks that overlap need to be merged. */
  addSet(other: OffsetSet): void {
    for (const block of other.#blocks) {
      const at = this.#indexOf(block.first - 1)
      if ((this.#blocks[at]?.first ?? Infinity) > block.last + 1) this.#replace({ from: at, to: at }, [block])
      else if (!isSameBlock(this.#blocks[at]!, block)) this.add(other.#runsOf(block))
    }
  }

  dropBelow(offset: number): void {
    if ((this.#blocks[0]?.first ?? Infinity) >= offset) return
    const at = this.#indexOf(offset)
    const left = at < this.#blocks.length ? this.#runsOf(this.#blocks[at]!).filter(({ last }) => last >= offset) : []
    const clipped = left.map(({ first, last }) => ({ first: Math.max(first, offset), last }))
    this.#replace({ from: 0, to: at + 1 }, blocksOf(clipped))
  }

  /** Returns the first range at or after `offset` that contains no offset of the set. Its `last` may be Infinity. */
  gapFrom(offset: number): OffsetRange {
    const run = this.#runFrom(offset)
    if (run === null || run.first > offset) return { first: offset, last: (run?.first ?? Infinity) - 1 }
    return { first: run.last + 1, last: (this.#runFrom(run.last + 1)?.first ?? Infinity) - 1 }
  }

  /** The parts of a range that are not in the set. */
  *gapsIn({ first, last }: OffsetRange): Generator<OffsetRange> {
    for (let at = first; at <= last;) {
      const gap = this.gapFrom(at)
      if (gap.first > last) return
      yield { first: gap.first, last: Math.min(gap.last, last) }
      at = gap.last + 1
    }
  }

  /** Returns the number of offsets in the set that are less than `offset`. */
  countBelow(offset: number): number {
    const at = this.#indexOf(offset)
    const runs = at < this.#blocks.length ? this.#runsOf(this.#blocks[at]!) : []
    const inBlock = runs.reduce((sum, { first, last }) => sum + Math.max(0, Math.min(last + 1, offset) - first), 0)
    return this.#blocks.slice(0, at).reduce((sum, { size }) => sum + size, inBlock)
  }

  runs(): OffsetRange[] {
    return this.#blocks.flatMap((block) => this.#runsOf(block))
  }

  /**
   * Encodes the blocks that end at or after `from`, up to `bytesMax` bytes but at least one block. `next` is the value
   * of `from` for the following call, or null if all blocks are encoded.
   */
  encode({ from = 0, bytesMax = Infinity } = {}): { readonly bytes: Buffer; readonly next: number | null } {
    const parts: Uint8Array[] = []
    let [at, length] = [this.#indexOf(from), 0]
    for (; at < this.#blocks.length; at++) {
      const { first, last, size, runCount, packed } = this.#blocks[at]!
      length += HEADER_BYTES_MAX + packed.length
      if (length > bytesMax && parts.length > 0) break
      parts.push(packNumbers([first, last - first, size, runCount, packed.length]), packed)
    }
    return { bytes: Buffer.concat(parts), next: this.#blocks[at]?.first ?? null }
  }

  /** The first run that ends at or after the offset. */
  #runFrom(offset: number): OffsetRange | null {
    const block = this.#blocks[this.#indexOf(offset)]
    if (block === undefined) return null
    const runs = this.#runsOf(block)
    return runs[firstIndex((i) => runs[i]!.last >= offset, { to: runs.length })]!
  }

  /** Returns the index of the first block that ends at or after the offset. */
  #indexOf(offset: number): number {
    return firstIndex((i) => this.#blocks[i]!.last >= offset, { to: this.#blocks.length })
  }

  #runsOf(block: Block): readonly OffsetRange[] {
    if (this.#unpacked?.block !== block) this.#unpacked = { block, runs: unpacked(block) }
    return this.#unpacked.runs
  }

  #replace({ from, to }: { readonly from: number; readonly to: number }, blocks: readonly Block[]): void {
    for (const { size, runCount } of this.#blocks.slice(from, to)) {
      this.#size -= size
      this.#runCount -= runCount
    }
    for (const { size, runCount } of blocks) {
      this.#size += size
      this.#runCount += runCount
    }
    if (blocks.length === 1) this.#blocks.splice(from, to - from, blocks[0]!)
    else this.#blocks = this.#blocks.slice(0, from).concat(blocks, this.#blocks.slice(to))
  }
}

function isSameBlock(a: Block, b: Block): boolean {
  return a.first === b.first && Buffer.compare(a.packed, b.packed) === 0
}

function joined(ranges: readonly OffsetRange[]): OffsetRange[] {
  const runs: OffsetRange[] = []
  for (const range of ranges) {
    const before = runs.at(-1)
    if (before === undefined || range.first > before.last + 1) runs.push(range)
    else if (range.last > before.last) runs[runs.length - 1] = { first: before.first, last: range.last }
  }
  return runs
}

/** Splits the runs into blocks of equal size, so that each block has space for more runs. */
function blocksOf(runs: readonly OffsetRange[]): Block[] {
  const count = Math.ceil(runs.length / BLOCK_RUNS_MAX)
  const startOf = (index: number): number => Math.floor((index * runs.length) / count)
  return Array.from({ length: count }, (_, i) => packed(runs.slice(startOf(i), startOf(i + 1))))
}

function packed(runs: readonly OffsetRange[]): Block {
  const numbers: number[] = []
  let [end, size] = [runs[0]!.first, 0]
  for (const { first, last } of runs) {
    numbers.push(first - end, last - first)
    size += last - first + 1
    end = last + 1
  }
  return { first: runs[0]!.first, last: end - 1, size, runCount: runs.length, packed: packNumbers(numbers) }
}

function unpacked(block: Block): OffsetRange[] {
  const runs: OffsetRange[] = []
  for (let end = block.first, reader = new NumberReader(block.packed); !reader.isAtEnd;) {
    const first = end + reader.next()
    end = first + reader.next() + 1
    runs.push({ first, last: end - 1 })
  }
  return runs
}
