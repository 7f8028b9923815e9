/**
 * Remembers the spans (byte ranges) of a segment whose batches need no further check, because this process has appended
 * or checked them. That holds only while the bytes stay in the page cache: a page that is read from the disk again may
 * be corrupt. So the owner calls `forgetFrom` when it finds that a page was evicted.
 */
import type { Span } from './batch-search.ts'

/**
 * Further spans are not remembered, so they are checked again. Sequential readers extend and join the existing ones.
 */
export const SPANS_MAX = 16

export class CheckedSpans {
  /** Sorted, with gaps between them. */
  #spans: { from: number; to: number }[] = []

  get isEmpty(): boolean {
    return this.#spans.length === 0
  }

  has({ from, to }: Span): boolean {
    return this.#spans.some((span) => span.from <= from && to <= span.to)
  }

  add(from: number, to: number): void {
    const last = this.#spans[this.#spans.length - 1]
    if (last?.to === from) last.to = to
    else this.#join(from, to)
  }

  #join(from: number, to: number): void {
    const before = this.#spans.filter((span) => span.to < from)
    const after = this.#spans.filter((span) => span.from > to)
    if (before.length + after.length >= SPANS_MAX) return
    const touched = this.#spans.slice(before.length, this.#spans.length - after.length)
    const joined = { from: Math.min(from, touched[0]?.from ?? from), to: Math.max(to, touched.at(-1)?.to ?? to) }
    this.#spans = before.concat([joined], after)
  }

  /**
   * Forgets everything from `position` on. A missing page affects the later ones too, because readahead loads them
   * unnoticed.
   */
  forgetFrom(position: number): void {
    this.#spans = this.#spans.filter(({ from }) => from < position)
    const last = this.#spans.at(-1)
    if (last !== undefined) last.to = Math.min(last.to, position)
  }
}
