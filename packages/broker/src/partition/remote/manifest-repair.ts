/**
 * The repairs that a leader makes to the segment list of a manifest. manifest-reconciler.ts decides when to repair the list.
 */
import { hasFailed } from '@ottla/base/objects'
import {
  chainFrom,
  epochsBetween,
  type ManifestObjects,
  type RemoteSegment,
  segmentInName,
  segmentsBelow,
} from '@ottla/storage/remote'
import type { NamedObject } from './quarantine.ts'
import { type ComparisonHost, firstDifferentOffset } from './record-comparison.ts'
import { placeOf } from './remote-errors.ts'

/** See `RemoteLog`. */
export interface RepairHost extends ComparisonHost {
  readonly knownSegments: readonly RemoteSegment[] | null
  list(): AsyncIterable<readonly NamedObject[]>
}

export class ManifestRepair {
  /** The offset below which the leader must read records from the object store, even though its local log starts earlier. */
  neededEndOffset = 0
  #reportedEndOffset = 0
  /** The last quarantine object that was logged. Each retry of a takeover writes the same object. */
  #reportedKey = ''
  readonly #host: RepairHost
  readonly #manifests: ManifestObjects

  constructor(host: RepairHost, manifests: ManifestObjects) {
    this.#host = host
    this.#manifests = manifests
  }

  /**
   * Removes the expired segments whose objects no longer exist. In a full store, expired segments are deleted before the manifest can be
   * updated. Replicas normally detect this from the partition's start offset, but this replica has lost that offset.
   */
  async withoutExpired(segments: readonly RemoteSegment[]): Promise<readonly RemoteSegment[]> {
    if (segments.length === 0 || (await this.#isThere(segments[0]!))) return segments
    // List all objects instead of using a binary search: a later object may also be lost, and the search could then skip intact objects.
    const names = new Set<string>()
    for await (const page of this.#host.list()) for (const { key } of page) names.add(key)
    const first = segments.findIndex(({ name }) => names.has(name))
    this.#reportExpired(first < 0 ? segments : segments.slice(0, first))
    return first < 0 ? [] : segments.slice(first)
  }

  /** A lost object is indistinguishable from an expired one, so the offsets are logged unless their deletion is confirmed. */
  #reportExpired(expired: readonly RemoteSegment[]): void {
    const { partition, parts } = this.#host
    const endOffset = expired.at(-1)?.endOffset ?? 0
    if (endOffset <= Math.max(partition.knownStartOffset ?? 0, this.#reportedEndOffset)) return
    this.#reportedEndOffset = endOffset
    parts.logger.warn(
      "The oldest segments listed in a partition's manifest do not exist and are treated as expired. If neither retention nor DeleteRecords has deleted these offsets, their records are lost",
      {
        event: 'manifest.first-segments-missing',
        ...placeOf(partition),
        firstOffset: expired[0]!.startOffset,
        endOffset,
      },
    )
  }

  /**
   * Whether the last segment in the list has been deleted. A manifest from before tiering was disabled lists deleted objects, and the log
   * must not delete its local segments on the basis of such a manifest. The list can be rebuilt from the objects only if the partition's
   * start offset is known. Diskless topics are not affected, because their tiering is never disabled.
   */
  async endsWithDeleted(segments: readonly RemoteSegment[]): Promise<boolean> {
    const { knownStartOffset, rules } = this.#host.partition
    const last = segments.at(-1)
    if (last === undefined || rules.remote === null || rules.isDiskless) return false
    if (knownStartOffset === null || last.endOffset <= knownStartOffset || (await this.#isThere(last))) return false
    this.#host.parts.logger.warn(
      "The last segment listed in a partition's manifest does not exist; rebuilding the manifest from the objects and the log. Check whether the bucket was modified externally",
      {
        event: 'manifest.last-segment-missing',
        ...placeOf(this.#host.partition),
        firstOffset: last.startOffset,
        endOffset: last.endOffset,
      },
    )
    return true
  }

  async #isThere({ name }: RemoteSegment): Promise<boolean> {
    try {
      await this.#host.parts.store.get(this.#host.keyOf(name), { position: 0, bytesMax: 1 })
      return true
    } catch (error) {
      if (hasFailed(error, 'absent')) return false
      throw error
    }
  }

  /**
   * If the list ends before the records that the log can supply, extends it with objects that the manifest does not list. The segments in
   * `compared` are known to match the log, and come first. Other objects are needed if the log belongs to a quarantined history.
   */
  async withRecovered(
    segments: readonly RemoteSegment[],
    { startOffset, compared }: { readonly startOffset: number; readonly compared: readonly RemoteSegment[] },
  ): Promise<readonly RemoteSegment[]> {
    const { log, knownStartOffset, rules } = this.#host.partition
    const known = this.#host.knownSegments ?? []
    const endOffset = segments.at(-1)?.endOffset ?? 0
    const offset = Math.max(endOffset, startOffset, knownStartOffset ?? 0)
    const neededEndOffset = Math.max(log.logStartOffset, known.at(-1)?.endOffset ?? 0, this.neededEndOffset)
    if (offset >= neededEndOffset || rules.remote === null) return segments
    const entries = new Map([...compared, ...known].map((one) => [one.name, one]))
    const candidates: RemoteSegment[] = []
    const existing = new Set<string>()
    for await (const page of this.#host.list()) {
      for (const { key } of page) existing.add(key)
      const described = page.flatMap(({ key }) => entries.get(key) ?? segmentInName(key) ?? [])
      const usable = described.map((one) => this.#neededPart(one))
      candidates.push(...usable.filter((one) => one.endOffset > offset && one.endOffset <= log.logEndOffset))
    }
    // If the partition's start offset is unknown, the oldest object determines it, provided that the objects extend to the local log.
    const isGuessed = endOffset === 0 && knownStartOffset === null
    const from = isGuessed ? Math.max(offset, candidates[0]?.startOffset ?? 0) : offset
    const { entries: epochs } = log.leaderEpochs
    const present = compared.filter(({ name }) => existing.has(name))
    const chain = [...chainFrom(present, { offset: from, epochs })]
    const reached = chain.at(-1)?.endOffset ?? from
    if (reached < neededEndOffset) {
      const others = chainFrom(candidates, { offset: reached, epochs })
      const differentOffset = await firstDifferentOffset(this.#host, { segments: others, endOffset: log.logEndOffset })
      for (const segment of segmentsBelow(others, differentOffset ?? Infinity)) chain.push(segment)
    }
    if (chain.length === 0 || (isGuessed && chain.at(-1)!.endOffset < log.logStartOffset)) return segments
    this.reportRecovered(chain)
    return offset === endOffset ? [...segments, ...chain] : chain
  }

  /** Logs that these segments are added to the manifest. */
  reportRecovered(segments: readonly RemoteSegment[]): void {
    if (segments.length === 0) return
    this.#host.parts.probes?.reach('manifest.recovered')
    this.#host.parts.logger.warn(
      "A partition's manifest was missing or outdated; rebuilding it from the segment objects. Check whether the bucket was modified externally",
      {
        event: 'manifest.rebuilt',
        ...placeOf(this.#host.partition),
        firstOffset: segments[0]!.startOffset,
        endOffset: segments.at(-1)!.endOffset,
      },
    )
  }

  /**
   * A restored diskless log may diverge, or end, inside a merged segment that has the only copy of its earlier records. The log and the
   * segment are identical up to the offset at which the segment's last leader epoch ends in the log.
   */
  #neededPart(segment: RemoteSegment): RemoteSegment {
    if (segment.startOffset >= this.neededEndOffset) return segment
    const { leaderEpochs, logEndOffset } = this.#host.partition.log
    const { entries } = leaderEpochs
    const at = entries.findIndex(({ epoch }) => epoch === segment.epochs.at(-1)?.epoch)
    const endOffset = entries[at + 1]?.startOffset ?? logEndOffset
    if (at < 0 || endOffset <= segment.startOffset || endOffset >= segment.endOffset) return segment
    return segmentsBelow([{ ...segment, epochs: epochsBetween(entries, segment) }], endOffset)[0]!
  }

  /**
   * A replica that never received the compacted records of a leader epoch attributes their offsets to the previous epoch. If the list ends
   * at those offsets and the log starts after them, only the list covers them.
   */
  withCompacted(segments: readonly RemoteSegment[], listed: readonly RemoteSegment[]): readonly RemoteSegment[] {
    const { logStartOffset, leaderEpochs } = this.#host.partition.log
    if ((segments.at(-1)?.endOffset ?? logStartOffset) >= logStartOffset) return segments
    const below = segmentsBelow(listed, logStartOffset)
    const epoch = below.at(-1)?.epochs.at(-1)?.epoch ?? -1
    return below.at(-1)?.endOffset === logStartOffset && epoch <= leaderEpochs.epochAt(logStartOffset)
      ? below
      : segments
  }

  /** Saves the manifest entries of the segments that conflict with the log, before they are removed from the manifest. */
  async quarantineRemoved(
    removed: readonly RemoteSegment[],
    { kept, leaderEpoch }: { readonly kept: readonly RemoteSegment[]; readonly leaderEpoch: number },
  ): Promise<void> {
    const { logStartOffset, rules } = this.#host.partition
    const last = removed.at(-1)
    if (last === undefined || last.endOffset <= logStartOffset || rules.remote === null) return
    if (last.name === kept.at(-1)?.name && last.endOffset === kept.at(-1)?.endOffset) return
    const key = this.#host.keyOf(await this.#manifests.quarantine(removed, leaderEpoch))
    if (key === this.#reportedKey) return
    this.#reportedKey = key
    this.#host.parts.probes?.reach('manifest.truncated')
    this.#host.parts.logger.error(
      'The records in the object store differ from the leader\'s at these offsets, possibly due to an unclean election or a restore. The remote records are quarantined for three days: to read them, see "Quarantine" in the manual',
      {
        event: 'manifest.diverged',
        ...placeOf(this.#host.partition),
        firstOffset: removed[0]!.startOffset,
        endOffset: last.endOffset,
        key,
      },
    )
  }
}
