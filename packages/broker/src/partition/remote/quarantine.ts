/**
 * Retains a partition's objects for three days if the manifest does not list them and their deletion was not requested. Most of these
 * objects are uploads that a leader change has interrupted. But after a restore or an unclean election they may be the only copy of their
 * records.
 *
 * The objects are not moved. The start time of the quarantine is not persisted, so it restarts with each leader epoch, which can only
 * lengthen the quarantine.
 */
import type { ObjectEntry } from '@ottla/base/objects'
import { parseObjectName, segmentInName } from '@ottla/storage/remote'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

const QUARANTINE_MS = 3 * 24 * 3_600_000

/** `key` excludes the partition's prefix. */
export type NamedObject = Pick<ObjectEntry, 'key' | 'size'>

export class Quarantine {
  readonly #partition: TieredPartition
  readonly #parts: Pick<RemoteParts, 'clock' | 'logger' | 'probes'>
  #leaderEpoch = -1
  /** When each object was first seen, by name. */
  #sinceMs = new Map<string, number>()
  #bytes = 0

  constructor(partition: TieredPartition, parts: Pick<RemoteParts, 'clock' | 'logger' | 'probes'>) {
    this.#partition = partition
    this.#parts = parts
  }

  /** The number and total size of the quarantined objects, as of this leader's last scan for orphaned objects. */
  get size(): { readonly objects: number; readonly bytes: number } {
    return this.#isCurrent ? { objects: this.#sinceMs.size, bytes: this.#bytes } : { objects: 0, bytes: 0 }
  }

  get #isCurrent(): boolean {
    return this.#leaderEpoch === this.#partition.leaderEpoch
  }

  hasExpired(name: string): boolean {
    const { clock, probes } = this.#parts
    const sinceMs = this.#isCurrent ? this.#sinceMs.get(name) : undefined
    const quarantineMs = probes?.knob('remote.orphan-scan-interval-ms') ?? QUARANTINE_MS
    return sinceMs !== undefined && clock.monotonicMs() - sinceMs >= quarantineMs
  }

  /** Quarantines `objects`, which must be all the unlisted objects that a complete scan has not deleted. */
  hold(objects: readonly NamedObject[]): void {
    const { topicName: topic, index: partition, leaderEpoch } = this.#partition
    const before = this.#isCurrent ? this.#sinceMs : new Map<string, number>()
    const nowMs = this.#parts.clock.monotonicMs()
    this.#leaderEpoch = leaderEpoch
    this.#sinceMs = new Map(objects.map(({ key }) => [key, before.get(key) ?? nowMs]))
    this.#bytes = objects.reduce((sum, { size }) => sum + size, 0)
    const added = objects.map(({ key }) => key).filter((name) => !before.has(name))
    if (added.length === 0) return
    this.#parts.logger.warn(
      'Quarantined objects that are not listed in their partition\'s manifest; they will be deleted in three days. This is expected after an interrupted upload. If records are missing, see "Quarantine" in the manual',
      { event: 'tiering.objects-quarantined', topic, partition, objects: added.length, ...offsetsOf(added) },
    )
  }
}

/** `names` must be sorted. Names written by earlier releases have no end offset. */
export function offsetsOf(names: readonly string[]): { readonly firstOffset: number; readonly endOffset: number } {
  const endOf = (name: string): number => segmentInName(name)?.endOffset ?? parseObjectName(name)!.firstOffset + 1
  const endOffset = names.reduce((max, name) => Math.max(max, endOf(name)), 0)
  return { firstOffset: parseObjectName(names[0]!)!.firstOffset, endOffset }
}
