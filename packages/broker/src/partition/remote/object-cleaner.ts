/**
 * Deletes a partition's objects on its leader.
 *
 * The partition's start offset advances durably, the segment is removed from the manifest, and then its object is deleted. So a crash
 * between two steps leaves at most an unlisted object.
 *
 * Only retention, DeleteRecords and disabling tiering delete a segment immediately. Any other unlisted object is quarantined first
 * (quarantine.ts). An object's name contains the leader epoch in which it was created, so a leader never touches the objects of a later
 * leader.
 */
import { assert } from '@ottla/base'
import { hasFailed } from '@ottla/base/objects'
import { parseObjectName, type RemoteSegment, segmentInName, segmentsFrom } from '@ottla/storage/remote'
import { type NamedObject, offsetsOf } from './quarantine.ts'
import type { RemoteLog } from './remote-log.ts'

/** A leader scans for orphaned objects when its epoch begins, after a failure, and at this interval. */
const SCAN_INTERVAL_MS = 3_600_000

/** See `SegmentUploader`. */
interface Uploader {
  reserveRetry(): string | null
}

export class ObjectCleaner {
  readonly #remote: RemoteLog
  readonly #uploader: Uploader
  /** The last complete scan for orphaned objects; null if a scan is due. */
  #scanned: { readonly leaderEpoch: number; readonly atMs: number } | null = null

  constructor(remote: RemoteLog, uploader: Uploader) {
    this.#remote = remote
    this.#uploader = uploader
  }

  /** Makes the next cleanup scan for orphaned objects. */
  scheduleScan(): void {
    this.#scanned = null
  }

  /** Deletes the segments below the partition's start offset, and scans for orphaned objects if that is due. */
  async clean(leaderEpoch: number): Promise<void> {
    await this.deleteBelow(this.#remote.partition.logStartOffset, leaderEpoch)
    await this.#scanOrphans(leaderEpoch)
    await this.#recordStart(leaderEpoch)
  }

  /** Handles `remote.storage.enable=false` with `remote.log.delete.on.disable=true`, after which only the local log remains. */
  async deleteAll(leaderEpoch: number): Promise<void> {
    this.#remote.parts.probes?.reach('remote.tiering-cleanup-begun')
    try {
      await this.#remote.segments()
    } catch (error) {
      if (!hasFailed(error, 'full')) throw error
    }
    await this.deleteBelow(Number.POSITIVE_INFINITY, leaderEpoch)
    this.scheduleScan()
    await this.#scanOrphans(leaderEpoch)
  }

  /**
   * Removes the records below `offset` from the manifest, and deletes their objects. This is not left to the orphan scan, which deletes
   * nothing in a full store, and quarantines the objects after a leader change.
   */
  async deleteBelow(offset: number, leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    if (!this.#remote.isKnown) await this.#freeSpace()
    const known = this.#remote.knownSegments ?? []
    if (known.length === 0 || known[0]!.startOffset >= offset) return
    const expired = namesBelow(known, offset)
    const { chapterNames } = this.#remote
    // Keep the manifest's first segment up to date: a leader that has lost its disk derives the partition's start offset from it.
    const update = (): Promise<void> => this.#remote.update((segments) => segmentsFrom(segments, offset), leaderEpoch)
    try {
      await update()
    } catch (error) {
      if (!hasFailed(error, 'full') || expired.length === 0) throw error
      await this.#freeSpace()
      await update()
    }
    const left = new Set(this.#remote.chapterNames)
    await this.#delete([...expired, ...chapterNames.filter((name) => !left.has(name))])
  }

  /**
   * Writes the start offset to a manifest that lists no segments. Otherwise a recovery from the object store would serve the deleted
   * records of a quarantined upload.
   */
  async #recordStart(leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    const { partition, knownSegments, quarantine, inheritedStartOffset, recordedEndOffset } = this.#remote
    if (knownSegments?.length !== 0 || quarantine.size.objects === 0) return
    if (partition.logStartOffset <= Math.max(recordedEndOffset, inheritedStartOffset)) return
    await this.#remote.update((segments) => segments, leaderEpoch)
  }

  /**
   * Frees space in a full store. Writing the manifest needs free space too, so expired segments are deleted before the manifest is updated.
   * Only segments that no electable replica needs are deleted, which is safe regardless of which leader wrote the manifest last.
   */
  async #freeSpace(): Promise<void> {
    const { logStartOffset, lowWatermark } = this.#remote.partition
    await this.#delete(namesBelow(this.#remote.foundSegments ?? [], Math.min(logStartOffset, lowWatermark)))
    await this.#remote.segments()
  }

  async #delete(names: readonly string[]): Promise<void> {
    const { parts, traffic } = this.#remote
    if (names.length === 0) return
    traffic.deletions.add(names.length)
    parts.probes?.reach('remote.deletion-begun')
    try {
      await parts.store.delete(names.map((name) => this.#remote.keyOf(name)))
    } catch (error) {
      traffic.failedDeletions.add(names.length)
      this.scheduleScan()
      throw error
    }
  }

  /** Finds the objects that the manifest does not list, and deletes or quarantines them. */
  async #scanOrphans(leaderEpoch: number): Promise<void> {
    const { clock, probes, logger } = this.#remote.parts
    const { quarantine, partition } = this.#remote
    const nowMs = clock.monotonicMs()
    const intervalMs = probes?.knob('remote.orphan-scan-interval-ms') ?? SCAN_INTERVAL_MS
    const isClean = this.#scanned?.leaderEpoch === leaderEpoch && nowMs - this.#scanned.atMs < intervalMs
    if (isClean && !probes?.buggify('remote.early-orphan-scan')) return
    const isDue = ({ key }: NamedObject): boolean => this.#isDeleted(key) || quarantine.hasExpired(key)
    const held: NamedObject[] = []
    let isFenced = false
    // The leader caches the manifest pages, so only a listing shows that one is lost.
    const unseen = new Set(this.#remote.chapterNames)
    for await (const page of this.#remote.list()) {
      for (const { key } of page) unseen.delete(key)
      if (this.#unlisted(page, leaderEpoch).some(isDue)) {
        probes?.reach('remote.orphans-listed')
        // Rewrite the manifest as a fence, so that no earlier write that is still in flight can add these objects to it.
        if (!isFenced) await this.#remote.update((segments) => segments, leaderEpoch)
        isFenced = true
      }
      const unlisted = this.#unlisted(page, leaderEpoch)
      const due = new Set(isFenced ? unlisted.filter(isDue).map(({ key }) => key) : [])
      held.push(...unlisted.filter(({ key }) => !due.has(key)))
      await this.#delete([...due])
      const expired = [...due].filter((name) => quarantine.hasExpired(name))
      if (expired.length === 0) continue
      const fields = { topic: partition.topicName, partition: partition.index, objects: expired.length }
      logger.info('Deleted quarantined objects', {
        event: 'tiering.quarantined-objects-deleted',
        ...fields,
        ...offsetsOf(expired),
      })
    }
    this.#remote.assertLeads(leaderEpoch)
    quarantine.hold(held)
    await this.#remote.replacePages(unseen, leaderEpoch)
    this.#scanned = { leaderEpoch, atMs: nowMs }
  }

  #unlisted(page: readonly NamedObject[], leaderEpoch: number): readonly NamedObject[] {
    // The segment list is authoritative only while this broker leads in the epoch in which it read the list.
    this.#remote.assertLeads(leaderEpoch)
    const known = this.#remote.knownSegments
    assert(known !== null, 'The leader must have taken over the manifest')
    const isEarlier = (name: string): boolean => (parseObjectName(name)?.leaderEpoch ?? Infinity) <= leaderEpoch
    const left = new Set(page.map(({ key }) => key).filter(isEarlier))
    // The set is built from the listing page rather than from the segment list, because there may be tens of thousands of segments, and
    // this runs once for each listing page of a thousand objects.
    for (const { name } of known) left.delete(name)
    for (const name of this.#remote.chapterNames) left.delete(name)
    const pending = this.#uploader.reserveRetry()
    return page.filter(({ key }) => left.has(key) && (pending === null || !key.includes(pending)))
  }

  /** Whether retention, DeleteRecords or disabled tiering has deleted the records of this object. A manifest page has no records. */
  #isDeleted(name: string): boolean {
    const { partition, parts } = this.#remote
    const { remote, retention } = partition.rules
    if (remote === null || parseObjectName(name)?.kind === 'chapter') return true
    const segment = segmentInName(name)
    if (segment === null || segment.endOffset > partition.logStartOffset) return false
    // Objects also expire by retention, because the quarantine restarts with each leader epoch and so may never end.
    const isExpired =
      retention.retentionMs >= 0 && parts.clock.wallMs() - segment.retentionTimeMs > retention.retentionMs
    return isExpired || segment.endOffset > this.#remote.inheritedStartOffset
  }
}

/** An object is listed twice if a leader has truncated its entry, and a later leader has recovered the rest. */
function namesBelow(segments: readonly RemoteSegment[], offset: number): readonly string[] {
  const names = new Set(segments.filter(({ endOffset }) => endOffset <= offset).map(({ name }) => name))
  for (const { name } of segmentsFrom(segments, offset)) names.delete(name)
  return [...names]
}
