/**
 * Remembers the moves that the cluster has rejected, that make no progress, or that have filled a disk. The balancer
 * goes on with the other partitions, and is blocked while one of these remains.
 */
import { bytesText, getOrInsert } from '@ottla/base'
import { type BalancedBroker, type ClusterState, isRunning, keyOf } from '../cluster-state.ts'
import type { RunningMove } from '../moves.ts'
import { NO_CAPACITY, type Snapshot, sizesOn } from '../snapshot.ts'

/**
 * The rejected partitions are planned again this long after the last rejection. One plan in between serves the later
 * aims.
 */
const RETRY_MS = 10_000
/** A move has stalled if its new replicas have come no closer to the old ones for this long. */
const STALL_MS = 120_000
/** After a replica has filled a disk, one of that size needs this multiple of room on its broker, for OVERFLOW_MS. */
const OVERFLOW_FACTOR = 2
const OVERFLOW_MS = 3_600_000

interface Progress {
  readonly target: string
  readonly copiedBytes: number
  /** The least that the move has had left to copy, and since when. */
  readonly leftBytes: number
  readonly sinceMs: number
}

interface Overflow {
  readonly broker: number
  readonly bytes: number
  readonly atMs: number
}

export class Setbacks {
  readonly #rejections = new Map<string, string>()
  readonly #overflows = new Map<string, Overflow>()
  #progress = new Map<string, Progress>()
  #rejectedMs = Number.NEGATIVE_INFINITY
  #nowMs = 0

  /** `own` are the balancer's moves in progress. */
  observe({ state, directories }: Snapshot, { own, nowMs }: { own: readonly RunningMove[]; nowMs: number }): void {
    this.#nowMs = nowMs
    if (this.#rejections.size + this.#overflows.size > 0) this.#forgetEnded(state)
    const before = this.#progress
    this.#progress = new Map()
    const sizes = new Map<number, ReadonlyMap<string, number>>()
    const isUp = (id: number): boolean => isRunning(state, id)
    for (const move of own) {
      // The status already names a broker that is down.
      if (!move.to.every(isUp) || !move.from.some(isUp)) continue
      const sizeOn = (id: number): number =>
        getOrInsert(sizes, id, () => sizesOn(directories, id)).get(keyOf(move)) ?? 0
      const copiedBytes = move.to.reduce((sum, id) => sum + sizeOn(id), 0)
      const leftBytes = move.to.length * Math.max(...move.from.map(sizeOn)) - copiedBytes
      const now = { target: move.to.join(), copiedBytes, leftBytes, sinceMs: nowMs }
      this.#progress.set(keyOf(move), advanced(before.get(keyOf(move)), now))
    }
  }

  noteRejected(key: string, why: string): void {
    // The status names the last entry, because the cause of an earlier one may have ended.
    this.#rejections.delete(key)
    this.#rejections.set(key, why)
    this.#rejectedMs = this.#nowMs
  }

  noteAccepted(key: string): void {
    this.#rejections.delete(key)
  }

  /** Called when a plan has needed no move, so that none is needed for the partitions that it could use. */
  noteNothingNeeded(): void {
    for (const key of this.#rejections.keys()) if (!this.isSkipped(key)) this.#rejections.delete(key)
  }

  noteOverflow(key: string, { broker, bytes }: Omit<Overflow, 'atMs'>): void {
    this.#overflows.set(key, { broker, bytes, atMs: this.#nowMs })
  }

  /** A new copy of the partition ends the report of one that has filled a disk. */
  noteCopy(key: string): void {
    this.#overflows.delete(key)
  }

  isSkipped(key: string): boolean {
    return this.#rejections.has(key) && this.#nowMs - this.#rejectedMs < RETRY_MS
  }

  hasStalled(key: string): boolean {
    return this.#nowMs - (this.#progress.get(key)?.sinceMs ?? this.#nowMs) >= STALL_MS
  }

  /** Keeps replicas from the broker that are as large as one that has filled its disk. */
  limited(broker: BalancedBroker): BalancedBroker {
    const sizes = [...this.#overflows.values()].filter((one) => one.broker === broker.id).map(({ bytes }) => bytes - 1)
    if (sizes.length === 0) return broker
    return { ...broker, replicaBytesMax: Math.min(broker.replicaBytesMax ?? Number.POSITIVE_INFINITY, ...sizes) }
  }

  /** Names a partition of each kind of setback, or returns null if there is none. */
  get obstacle(): string | null {
    const stalled = [...this.#progress.keys()].filter((key) => this.hasStalled(key))
    const rejection = [...this.#rejections].at(-1)
    const [overflow] = this.#overflows
    const texts = [
      rejection &&
        `Moves that were rejected: ${this.#rejections.size}. ${rejection[0]} is tried again until this is corrected: ${rejection[1]}`,
      stalled.length > 0 &&
        `Moves that make no progress: ${stalled.length}. For ${stalled[0]}, check the throttle rates of its brokers, and their logs`,
      overflow &&
        `The move of ${overflow[0]} (${bytesText(overflow[1].bytes)}) was cancelled, because a disk of broker ${overflow[1].broker} ` +
          'has reached its reserve: free up disk space there',
    ]
    return texts.filter(Boolean).join('. ') || null
  }

  #forgetEnded({ brokers, partitions }: ClusterState): void {
    const existing = new Set(partitions.map(keyOf))
    for (const key of this.#rejections.keys()) if (!existing.has(key)) this.#rejections.delete(key)
    for (const [key, { broker, bytes, atMs }] of this.#overflows) {
      const target: Partial<BalancedBroker> = brokers.find(({ id }) => id === broker) ?? { freeBytes: 0 }
      const { freeBytes = Number.POSITIVE_INFINITY, replicaBytesMax = freeBytes } = target
      const isResolved = !existing.has(key) || freeBytes === NO_CAPACITY || replicaBytesMax > OVERFLOW_FACTOR * bytes
      if (isResolved || this.#nowMs - atMs >= OVERFLOW_MS) this.#overflows.delete(key)
    }
  }
}

function advanced(known: Progress | undefined, now: Progress): Progress {
  if (known?.target !== now.target || now.leftBytes < known.leftBytes) return now
  // Retention shrinks the replicas at different times. When a copy has shrunk, the earlier minimum was too low.
  return {
    ...now,
    sinceMs: known.sinceMs,
    leftBytes: now.copiedBytes < known.copiedBytes ? now.leftBytes : known.leftBytes,
  }
}
