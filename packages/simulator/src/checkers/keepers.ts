/**
 * Decides whether acknowledged records of a topic with `write.caching` may be lost (KIP-966). A killed process loses nothing that it
 * has written. A machine that lost power has lost what was only in the page cache, until its replica has rejoined the ISR. The
 * controller compares the logs of all candidates, so records may be lost only if every candidate has lost power. Pure.
 */
import { possibleLeaders } from '@ottla/broker/metadata/controller/partition-change.ts'
import type { PartitionImage } from '@ottla/broker/metadata/image/metadata-image.ts'

export class Keepers {
  readonly #isServing: (id: number) => boolean
  /** The replicas that have lost power. */
  readonly #damaged = new Set<number>()
  #candidates: readonly number[] = []
  #inDoubt: readonly number[] = []
  #excusedMs = Number.NEGATIVE_INFINITY

  constructor(isServing: (id: number) => boolean) {
    this.#isServing = isServing
  }

  /** Records that were acknowledged up to this time may be lost. */
  get excusedMs(): number {
    return this.#excusedMs
  }

  /** The partition has changed. */
  update(partition: PartitionImage, nowMs: number): void {
    this.#candidates = possibleLeaders(partition)
    for (const id of this.#damaged) {
      const hasRejoined = this.#inDoubt.includes(id) && partition.isr.includes(id) && this.#isServing(id)
      if (hasRejoined || !this.#candidates.includes(id)) this.#damaged.delete(id)
    }
    this.#inDoubt = partition.lastKnownElr ?? []
    // A broker that has lost power keeps its session for a while, and may be elected in that time.
    this.#judge(nowMs)
  }

  lostPower(id: number, nowMs: number): void {
    this.#damaged.add(id)
    this.#judge(nowMs)
  }

  #judge(nowMs: number): void {
    if (this.#candidates.every((id) => this.#damaged.has(id))) this.#excusedMs = nowMs
  }
}
