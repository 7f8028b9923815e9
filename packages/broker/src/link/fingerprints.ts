/**
 * Condenses the source's offsets into one checksum for each topic and group. A mirror without lag equals its source
 * most of the time, even while a producer writes. So `ottla link promote` also waits until these checksums stop changing.
 */
import { getOrInsert } from '@ottla/base'
import { crc32c } from '@ottla/protocol/records'
import type { BatchPosition } from './stored-batches.ts'

export interface Fingerprint {
  readonly name: string
  readonly checksum: number
}

export class Fingerprints {
  readonly #offsets = new Map<string, string[]>()

  /** `name` is the name of a difference, such as `records:orders` or `group:billing`. */
  add(name: string, { topic, partition, offset }: BatchPosition): void {
    getOrInsert(this.#offsets, name, () => []).push(`${topic} ${partition} ${offset}`)
  }

  /** The checksums do not depend on the order in which the source has listed the offsets. */
  list(): Fingerprint[] {
    return Array.from(this.#offsets, ([name, offsets]) => {
      return { name, checksum: crc32c(Buffer.from(offsets.toSorted().join())) }
    })
  }
}
