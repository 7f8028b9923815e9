/**
 * Deletes a partition's objects on its leader.
 *
 * The partition's start offset advances durably, the segment is removed from the manifest, and then its object is
 * deleted. So a crash between two steps leaves at most an unlisted object.
 *
 * Only retention, DeleteRecords and disabling tiering delete a segment immediately. Any other unlisted object is
 * usually an interrupted upload. It is deleted once it is three days old and the manifest has passed its first offset.
 * An object's name contains the leader epoch in which it was created, so a leader never touches the objects of a later
 * leader.
 */

import { assert } from '@ottla/base'
import { hasFailed, type ObjectEntry } from '@ottla/base/objects'
import { deletionTime } from '@ottla/base/time'
import { parseObjectName, type RemoteSegment, segmentsFrom } from '@ottla/storage/remote'
import { type OrphanFate, orphanFate, rejectedSegments } from './orphan-fate.ts'
import { partitionFields } from './remote-errors.ts'
import type { RemoteLog } from './remote-log.ts'

/** The age, by the store's modification time, at which an unlisted object is deleted. */
const UNLISTED_MS_MAX = 3 * 24 * 3_600_000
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

  /**
   * Handles `remote.storage.enable=false` with `remote.log.delete.on.disable=true`, after which only the local log
   * remains.
   */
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
   * Removes the records below `offset` from the manifest, and deletes their objects. This is not left to the orphan
   * scan, which deletes nothing in a full store, and runs only once an hour.
   */
  async deleteBelow(offset: number, leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    const { logStartOffset, rules } = this.#remote.partition
    assert(offset <= logStartOffset || rules.remote === null, 'Only records below the start offset may be deleted')
    if (!this.#remote.isKnown) await this.#freeSpace()
    const known = this.#remote.knownSegments ?? []
    if (known.length === 0 || known[0]!.startOffset >= offset) return
    const expired = namesBelow(known, offset)
    const { pageNames } = this.#remote
    // Keep the manifest's first segment up to date: a leader that has lost its disk derives the partition's start
    // offset from it.
    const update = (): Promise<void> => this.#remote.update((segments) => segmentsFrom(segments, offset), leaderEpoch)
    try {
      await update()
    } catch (error) {
      if (!hasFailed(error, 'full') || expired.length === 0) throw error
      await this.#freeSpace()
      await update()
    }
    const left = new Set(this.#remote.pageNames)
    await this.#delete([...expired, ...pageNames.filter((name) => !left.has(name))])
  }

  /**
   * Writes the start offset to a manifest that lists no segments. Otherwise a recovery from the object store would
   * serve the deleted records of an unlisted upload.
   */
  async #recordStart(leaderEpoch: number): Promise<void> {
    this.#remote.assertLeads(leaderEpoch)
    const { partition, knownSegments, unlisted, recordedEndOffset } = this.#remote
    if (knownSegments?.length !== 0 || unlisted.objects === 0 || partition.logStartOffset <= recordedEndOffset) return
    await this.#remote.update((segments) => segments, leaderEpoch)
  }

  /**
   * Frees space in a full store. Writing the manifest needs free space too, so expired segments are deleted before the
   * manifest is updated. Only segments that no electable replica needs are deleted, which is safe regardless of which
   * leader wrote the manifest last.
   */
  async #freeSpace(): Promise<void> {
    const { logStartOffset, leaderRole, rules } = this.#remote.partition
    // No replica needs a folder in which tiering is never enabled again.
    const isAbandoned = rules.remote === null
    const offset = isAbandoned ? Infinity : Math.min(logStartOffset, leaderRole?.lowWatermark ?? -1)
    await this.#delete(namesBelow(this.#remote.foundSegments ?? [], offset))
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

  /** Finds the objects that the manifest does not list, and deletes those that are due. */
  async #scanOrphans(leaderEpoch: number): Promise<void> {
    const { clock, probes } = this.#remote.parts
    const nowMs = clock.monotonicMs()
    const intervalMs = probes?.knob('remote.orphan-scan-interval-ms') ?? SCAN_INTERVAL_MS
    const isClean = this.#scanned?.leaderEpoch === leaderEpoch && nowMs - this.#scanned.atMs < intervalMs
    if (isClean && !probes?.buggify('remote.early-orphan-scan')) return
    let orphans: readonly ObjectEntry[] = []
    // The leader caches the manifest pages, so only a listing shows that one is lost.
    const unseen = new Set(this.#remote.pageNames)
    for await (const page of this.#remote.list()) {
      for (const { key } of page) unseen.delete(key)
      orphans = orphans.concat(this.#unlisted(page, leaderEpoch))
    }
    if (unseen.size > 0) await this.#remote.takeOverAgain()
    const rejected = rejectedSegments(orphans.map(({ key }) => key))
    const fateOf = (object: ObjectEntry): OrphanFate => this.#fateOf(object, rejected)
    if (orphans.some((one) => fateOf(one) !== 'kept')) {
      probes?.reach('remote.orphans-listed')
      // Rewrite the manifest as a fence, so that no earlier write that is still in flight can add these objects to it.
      await this.#remote.update((segments) => segments, leaderEpoch)
      const { deleted = [], aged = [], kept = [] } = Object.groupBy(this.#unlisted(orphans, leaderEpoch), fateOf)
      await this.#delete([...deleted, ...aged].map(({ key }) => key))
      if (aged.length > 0) this.#logAged(aged)
      orphans = kept
    }
    const bytes = orphans.reduce((sum, { size }) => sum + size, 0)
    this.#remote.unlisted = { leaderEpoch, objects: orphans.length, bytes }
    this.#scanned = { leaderEpoch, atMs: nowMs }
  }

  #logAged(aged: readonly ObjectEntry[]): void {
    this.#remote.parts.logger.info('Deleted old objects that the manifest does not list', {
      event: 'tiering.quarantined-objects-deleted',
      ...partitionFields(this.#remote.partition),
      objects: aged.length,
      firstOffset: parseObjectName(aged[0]!.key)!.firstOffset,
    })
  }

  #unlisted(page: readonly ObjectEntry[], leaderEpoch: number): readonly ObjectEntry[] {
    // The segment list is authoritative only while this broker leads in the epoch in which it read the list.
    this.#remote.assertLeads(leaderEpoch)
    const known = this.#remote.knownSegments
    assert(known !== null, 'The leader must have taken over the manifest')
    const isEarlier = (name: string): boolean => (parseObjectName(name)?.leaderEpoch ?? Infinity) <= leaderEpoch
    const left = new Set(page.map(({ key }) => key).filter(isEarlier))
    // The set is built from the listing page rather than from the segment list, because there may be tens of thousands
    // of segments, and this runs once for each listing page of a thousand objects.
    for (const { name } of known) left.delete(name)
    for (const name of this.#remote.pageNames) left.delete(name)
    const pending = this.#uploader.reserveRetry()
    return page.filter(({ key }) => left.has(key) && (pending === null || !key.includes(pending)))
  }

  #fateOf(object: ObjectEntry, rejected: ReadonlySet<string>): OrphanFate {
    const { partition, parts, inheritedStartOffset, recordedEndOffset } = this.#remote
    return orphanFate(object, {
      isTiered: partition.rules.remote !== null,
      retentionMs: partition.rules.retainingGroup === null ? partition.rules.retention.retentionMs : -1,
      logStartOffset: partition.logStartOffset,
      inheritedStartOffset,
      recordedEndOffset,
      rejected,
      ...deletionTime(parts.clock),
      unlistedMsMax: parts.probes?.knob('remote.orphan-scan-interval-ms') ?? UNLISTED_MS_MAX,
    })
  }
}

/** An object is listed twice if a leader has truncated its entry, and a later leader has recovered the rest. */
function namesBelow(segments: readonly RemoteSegment[], offset: number): readonly string[] {
  const names = new Set(segments.filter(({ endOffset }) => endOffset <= offset).map(({ name }) => name))
  for (const { name } of segmentsFrom(segments, offset)) names.delete(name)
  return [...names]
}
