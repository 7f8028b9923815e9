/** Logs the object store errors of one partition at a limited rate, and translates them for readers. */

import { type LogFields, taskFields } from '@ottla/base/logging'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { ManifestError, type RemoteSegment } from '@ottla/storage/remote'
import { NotOwnerError } from './bucket-ownership.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

/** The minimum interval between log lines about one partition. */
const LOG_INTERVAL_MS = 60_000

const FULL =
  'The object store is full, so old segments cannot be uploaded and remain on local disk. Free space in the store, or lower retention.ms; uploads resume automatically'
const UNUSABLE =
  'Cannot access the records of a partition in the object store; retrying. If this persists, check the store and its settings'

const GAP =
  'Records of a partition are missing from both the local log and the object store: consumers are blocked at the gap, and uploads have stopped. Check "object.store", and restore the objects or the manifest. If you have moved the bucket, copy the remaining objects from its old location. The gap may contain intact objects, so run "ottla bucket verify" before you delete the records below endOffset'

const MISSING =
  'A remote segment is missing from the object store: consumers stop at firstOffset, and replicas cannot bootstrap from endOffset. Restore the object. If it is lost, run "ottla bucket rebuild --skip-lost", or delete the records below endOffset'

const LAST_MISSING =
  'A partition is unavailable: its log is behind the object store, and the last remote segment is missing. Restore the object. If it is lost, run "ottla bucket rebuild --skip-lost"'

const PROBLEMS = {
  missing: 'is missing',
  corrupt: 'is corrupt',
  outdated: 'is older than its objects',
  conflict: "lists other records than the leader's log",
} as const

const FOREIGN =
  'The objects of a partition do not match its log, because a newer copy of this cluster owns the bucket and changes them. Do not repair the bucket from this cluster. Give a clone its own copy of the bucket. If this cluster replaces the other, stop the other and claim the bucket first'

const UNSAVED =
  'A partition is unavailable: its leader cannot back up the local records that diverge from the object store before truncating them. Free disk space, or set unclean.leader.election.enable=true on the topic to discard them without a copy'

/** Some offsets of the partition are in neither tier. */
export class GapError extends RemoteLogError {}

/** The partition's tiering has stopped until an operator acts. */
export class StoppedError extends RemoteLogError {
  readonly problem: keyof typeof PROBLEMS | 'last segment'
  readonly missingOffsets: number

  constructor(
    message: string,
    { problem, missingOffsets = 0 }: Pick<StoppedError, 'problem'> & { missingOffsets?: number },
  ) {
    super(message)
    this.problem = problem
    this.missingOffsets = missingOffsets
  }
}

export class RemoteErrors {
  readonly #partition: TieredPartition
  readonly #parts: RemoteParts
  readonly #loggedMs = { warn: Number.NEGATIVE_INFINITY, error: Number.NEGATIVE_INFINITY }

  constructor(partition: TieredPartition, parts: RemoteParts) {
    this.#partition = partition
    this.#parts = parts
  }

  /** Logs the gap, and returns the error for the caller. */
  gap(range: { readonly firstOffset: number; readonly endOffset: number }): RemoteLogError {
    const { firstOffset, endOffset } = range
    this.#report('error', this.#unlessForeign(GAP), { event: 'tiering.gap-found', ...range })
    return new GapError(
      `The object store has no manifest for "${nameOf(this.#partition)}" that covers offsets ${firstOffset} to ${endOffset - 1}: check "object.store", and run "ottla bucket verify". If they are lost, delete the records below ${endOffset}`,
    )
  }

  /** Logs the loss, and returns the error for the caller. */
  missing({ startOffset: firstOffset, endOffset }: RemoteSegment, key: string): RemoteLogError {
    this.#report('error', this.#unlessForeign(MISSING), {
      event: 'tiering.object-missing',
      firstOffset,
      endOffset,
      key,
    })
    return new RemoteLogError(
      `The remote segment for offsets ${firstOffset} to ${endOffset - 1} of "${nameOf(this.#partition)}" is missing from the object store: run "ottla bucket verify". If it is lost, delete the records below ${endOffset}`,
    )
  }

  /**
   * Logs that the leader cannot read the producer state that it needs to reset its log, and returns the error for the
   * caller.
   */
  lastMissing({ startOffset: firstOffset, endOffset }: RemoteSegment, key: string): RemoteLogError {
    const fields = { event: 'tiering.log-restart-blocked', firstOffset, endOffset, key }
    this.#report('error', this.#unlessForeign(LAST_MISSING), fields)
    const remedy = this.#parts.isForeign()
      ? 'the bucket belongs to a newer copy of this cluster'
      : 'restore it, or run "ottla bucket rebuild --skip-lost"'
    return new StoppedError(
      `"${nameOf(this.#partition)}" is unavailable because the remote segment for offsets ${firstOffset} to ${endOffset - 1} is missing: ${remedy}`,
      { problem: 'last segment', missingOffsets: endOffset - firstOffset },
    )
  }

  /**
   * Logs that the leader cannot take over the manifest, with the command that resolves it, and returns the error for
   * the caller.
   */
  stopped(
    problem: keyof typeof PROBLEMS,
    details: { readonly firstOffset: number } | { readonly error: Error },
  ): StoppedError {
    const { topicName, index, recovery } = this.#partition
    this.#parts.probes?.reach('manifest.stopped')
    const name = nameOf(this.#partition)
    // The remedy would rewrite the manifest of the cluster that owns the bucket.
    if (this.#parts.isForeign()) {
      this.#report('error', FOREIGN, { event: 'tiering.stopped', problem, ...details })
      return new StoppedError(`The manifest of "${name}" belongs to a newer copy of this cluster`, { problem })
    }
    const discard = problem === 'conflict' && 'firstOffset' in details ? ` --discard-from ${details.firstOffset}` : ''
    const flags = `--cluster ${this.#parts.clusterId()} --topic ${topicName} --partition ${index}`
    const remedy = `ottla bucket rebuild STORE ${flags}${discard}`
    const effect = recovery.isActive ? 'The partition is unavailable' : 'Uploads and deletions have stopped'
    const message = `The manifest of a partition ${PROBLEMS[problem]}. ${effect} until you run the command in "remedy". Do not run it for a clone that shares its original's bucket`
    this.#report('error', message, { event: 'tiering.stopped', problem, ...details, remedy })
    const cause = 'error' in details ? ` (${details.error.message})` : ''
    return new StoppedError(`The manifest of "${name}" ${PROBLEMS[problem]}${cause}: run "${remedy}"`, { problem })
  }

  /** Logs that the leader cannot save the records that it must discard, and returns the error for the caller. */
  unsaved(error: Error): RemoteLogError {
    this.#report('error', UNSAVED, { event: 'tiering.log-restart-blocked', error })
    return new RemoteLogError(
      `"${nameOf(this.#partition)}" is unavailable until its leader has backed up the local records that diverge from the object store: ${error.message}`,
      { cause: error },
    )
  }

  /** Translates the store's errors into RemoteLogError, and logs them at a limited rate. */
  async translated<T>(run: () => Promise<T>): Promise<T> {
    try {
      return await run()
    } catch (error) {
      // Other errors are not logged here: they are either resolved by a leader change or already logged.
      const isOfStore = [ObjectStoreError, ManifestError, CorruptLogError].some((kind) => error instanceof kind)
      if (!isOfStore) throw error
      this.log(error as Error)
      const reason = `Cannot read "${nameOf(this.#partition)}" from the object store: ${(error as Error).message}`
      throw new RemoteLogError(reason, { cause: error })
    }
  }

  log(error: Error): void {
    // bucket-ownership.ts logs its own state changes.
    if (error instanceof NotOwnerError) return
    if (hasFailed(error, 'full')) this.#report('warn', FULL, { event: 'object-store.full', error })
    else this.#report('warn', UNUSABLE, { event: 'object-store.request-failed', error })
  }

  /** The owner's uploads and deletions look like damage to a clone, and a repair would change the owner's objects. */
  #unlessForeign(message: string): string {
    return this.#parts.isForeign() ? FOREIGN : message
  }

  /** Logs a message at a limited rate. A recent warning does not suppress an error. */
  #report(
    level: 'warn' | 'error',
    message: string,
    { event, ...fields }: LogFields & { readonly event: string },
  ): void {
    const { clock, logger, store } = this.#parts
    const nowMs = clock.monotonicMs()
    if (store.isEnding || nowMs - this.#loggedMs[level] < LOG_INTERVAL_MS) return
    this.#loggedMs[level] = nowMs
    logger[level](message, { event, ...taskFields('object-store'), ...partitionFields(this.#partition), ...fields })
  }
}

/** Returns the fields that identify the partition in a log line. */
export function partitionFields({ topicName, index }: TieredPartition): {
  readonly topic: string
  readonly partition: number
} {
  return { topic: topicName, partition: index }
}

export function nameOf({ topicName, index }: TieredPartition): string {
  return `${topicName}-${index}`
}
