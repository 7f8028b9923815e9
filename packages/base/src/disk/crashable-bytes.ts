/**
 * The content of a simulated file, including the earlier versions that it may revert to in a crash.
 *
 * The history of unsynced changes is a list of generations. A new generation starts at each fsync, at each truncation,
 * and at randomly chosen writes, because the kernel may write back data at any time. A generation records the file size
 * at its start, and the old content of each 512-byte sector that it changes. So a sector has one version per
 * generation, plus the current one, and a crash picks one version for each sector. When an fsync completes, the
 * generations before it are dropped, because their versions cannot reappear.
 */
import { assert } from '../assert.ts'
import type { Random } from '../random.ts'
import { ChunkedBytes } from './memory-file-bytes.ts'

/** The sector size, which is the unit of atomic disk writes. */
export const SECTOR_BYTES = 512

/** Once a file has this many generations, writes go to the last generation, and only fsyncs start new ones. */
const GENERATIONS_MAX = 16

/** On average, one in this many writes starts a new generation, as if the kernel had just written back data. */
const WRITES_PER_WRITE_BACK = 8

export interface Generation {
  readonly sizeBefore: number
  /**
   * The previous content of each changed sector, by sector number. A sector at or after `sizeBefore` had no content.
   */
  readonly sectorsBefore: Map<number, Buffer>
}

export class CrashableBytes {
  readonly #store = new ChunkedBytes()
  readonly #random: Random
  #generations: Generation[] = [{ sizeBefore: 0, sectorsBefore: new Map() }]
  /** The on-disk content of sectors whose fsync failed and that have not been rewritten since. */
  readonly #failedSectors = new Map<number, Buffer>()

  constructor(random: Random) {
    this.#random = random
  }

  get size(): number {
    return this.#store.size
  }

  read(into: Uint8Array, position: number): number {
    return this.#store.read(into, position)
  }

  write(bytes: Uint8Array, position: number): void {
    if (this.#random.below(WRITES_PER_WRITE_BACK) === 0) this.#beginGeneration()
    this.#keepSectors(position, position + bytes.length)
    const end = position + bytes.length
    for (let at = Math.floor(position / SECTOR_BYTES); at * SECTOR_BYTES < end; at++) this.#failedSectors.delete(at)
    this.#store.write(bytes, position)
  }

  truncate(size: number): void {
    this.#beginGeneration()
    this.#keepSectors(size, this.size)
    for (const sector of this.#failedSectors.keys())
      if (sector * SECTOR_BYTES >= size) this.#failedSectors.delete(sector)
    this.#store.truncate(size)
  }

  /** Starts an fsync that covers all earlier writes. When it completes, pass the result to `synced`. */
  sealForSync(): Generation {
    const sealed = this.#generations.at(-1)!
    this.#generations.push({ sizeBefore: this.size, sectorsBefore: new Map() })
    return sealed
  }

  synced(sealed: Generation): void {
    // The generation has already been dropped if a later fsync completed first.
    const index = this.#generations.indexOf(sealed)
    if (index >= 0) this.#generations.splice(0, index + 1)
  }

  /**
   * After a failed sync, Linux treats the lost pages as clean. They can still be read, but a second, successful sync
   * does not make them durable unless they were written again.
   */
  syncFailed(): void {
    for (const sector of this.#unsyncedSectors()) {
      if (!this.#failedSectors.has(sector)) this.#failedSectors.set(sector, this.#version(sector, 0))
    }
  }

  /** Returns the content after a crash in which no unsynced change survives. */
  durable(): Buffer {
    const content = Buffer.alloc(this.#generations[0]!.sizeBefore)
    this.#store.read(content, 0)
    for (const sector of this.#unsyncedSectors().union(this.#failedSectors)) {
      const lost = this.#failedSectors.get(sector) ?? this.#version(sector, 0)
      if (sector * SECTOR_BYTES < content.length) lost.copy(content, sector * SECTOR_BYTES)
    }
    return content
  }

  /** Simulates a crash by randomly choosing which unsynced changes survive. */
  crash(): void {
    const outcome = this.#random.below(4)
    if (outcome === 0) this.#revertTo(0)
    else if (outcome === 1) this.#tearAt(this.#random.below(this.#sectorsMax() + 1))
    else if (outcome === 2) this.#scatter()
    this.#loseFailedSectors()
    this.#generations = [{ sizeBefore: this.size, sectorsBefore: new Map() }]
  }

  #beginGeneration(): void {
    if (this.#generations.length < GENERATIONS_MAX) this.sealForSync()
  }

  #keepSectors(from: number, to: number): void {
    const { sizeBefore, sectorsBefore } = this.#generations.at(-1)!
    const end = Math.min(to, sizeBefore)
    for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      if (!sectorsBefore.has(sector)) sectorsBefore.set(sector, this.#currentSector(sector))
    }
  }

  #loseFailedSectors(): void {
    const { size } = this
    for (const [sector, content] of this.#failedSectors) {
      const bytes = Math.min(SECTOR_BYTES, size - sector * SECTOR_BYTES)
      if (bytes > 0) this.#store.write(content.subarray(0, bytes), sector * SECTOR_BYTES)
    }
    this.#failedSectors.clear()
  }

  #currentSector(sector: number): Buffer {
    const content = Buffer.alloc(SECTOR_BYTES)
    this.#store.read(content, sector * SECTOR_BYTES)
    return content
  }

  /**
   * Returns the content of the sector at the start of the given generation, or its current content if the index is past
   * the last generation.
   */
  #version(sector: number, generation: number): Buffer {
    for (const { sizeBefore, sectorsBefore } of this.#generations.slice(generation)) {
      const content = sectorsBefore.get(sector)
      if (content !== undefined) return content
      if (sector * SECTOR_BYTES >= sizeBefore) return Buffer.alloc(SECTOR_BYTES)
    }
    return this.#currentSector(sector)
  }

  #revertTo(generation: number): void {
    this.#rewrite(this.#sizes()[generation]!, () => generation)
  }

  /**
   * Simulates a torn write: sectors before `tornSector` keep their newest content, and the others revert to their
   * oldest content.
   */
  #tearAt(tornSector: number): void {
    const sizes = this.#sizes()
    const newest = sizes.length - 1
    const size = Math.max(sizes[0]!, Math.min(this.size, tornSector * SECTOR_BYTES))
    this.#rewrite(size, (sector) => (sector < tornSector ? newest : 0))
  }

  /** Picks a random version for each sector and for the file size. */
  #scatter(): void {
    const sizes = this.#sizes()
    this.#rewrite(sizes[this.#random.below(sizes.length)]!, () => this.#random.below(sizes.length))
  }

  #rewrite(size: number, versionOf: (sector: number) => number): void {
    for (const sector of this.#unsyncedSectors()) {
      this.#store.write(this.#version(sector, versionOf(sector)), sector * SECTOR_BYTES)
    }
    this.#store.truncate(size)
    assert(this.size === size, 'Unexpected file size after a simulated crash')
  }

  /** The sizes of the file at the start of each generation, and the current size. */
  #sizes(): number[] {
    return [...this.#generations.map((generation) => generation.sizeBefore), this.size]
  }

  #sectorsMax(): number {
    return Math.ceil(Math.max(...this.#sizes()) / SECTOR_BYTES)
  }

  #unsyncedSectors(): Set<number> {
    const sectors = new Set<number>()
    for (const { sectorsBefore } of this.#generations) for (const sector of sectorsBefore.keys()) sectors.add(sector)
    const sizeMin = Math.min(...this.#sizes())
    for (let sector = Math.floor(sizeMin / SECTOR_BYTES); sector < this.#sectorsMax(); sector++) sectors.add(sector)
    return sectors
  }
}
