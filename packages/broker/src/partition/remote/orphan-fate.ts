/**
 * Decides whether a leader deletes an object that the manifest does not list. Pure: object-cleaner.ts finds and deletes
 * the objects.
 */
import type { ObjectEntry } from '@ottla/base/objects'
import { type DeletionTime, deletionMsOf } from '@ottla/base/time'
import { parseObjectName, rejectedFrom, segmentInName } from '@ottla/storage/remote'

export interface OrphanFacts extends DeletionTime {
  /** `remote.storage.enable` */
  readonly isTiered: boolean
  readonly retentionMs: number
  /** The partition's start offset. */
  readonly logStartOffset: number
  /** The manifest's start offset when this leader read it. */
  readonly inheritedStartOffset: number
  /** See `manifestEndOffset`. */
  readonly recordedEndOffset: number
  /** See `rejectedSegments`. */
  readonly rejected: ReadonlySet<string>
  /** The age, by the store's modification time, at which an unlisted object is deleted. */
  readonly unlistedMsMax: number
}

/** An object is deleted because its records are `deleted`, or because it has `aged`. */
export type OrphanFate = 'deleted' | 'aged' | 'kept'

/** `key` is the name of an object that a leader has written. */
export function orphanFate(object: Pick<ObjectEntry, 'key' | 'modifiedMs'>, facts: OrphanFacts): OrphanFate {
  if (isDeleted(object.key, facts)) return 'deleted'
  const ageMs = deletionMsOf(object.modifiedMs, facts) - object.modifiedMs
  return mayAge(object.key, facts) && ageMs >= facts.unlistedMsMax ? 'aged' : 'kept'
}

/**
 * Returns the segments among the unlisted objects that have records which a `quarantine` object among them has
 * rejected.
 */
export function rejectedSegments(names: readonly string[]): ReadonlySet<string> {
  const ofKind = (kind: string): string[] => names.filter((name) => parseObjectName(name)!.kind === kind)
  const quarantines = ofKind('quarantine')
  const isRejected = (name: string): boolean =>
    rejectedFrom(name, quarantines) < (segmentInName(name)?.endOffset ?? Infinity)
  return new Set(ofKind('segment').filter(isRejected))
}

/**
 * Whether retention, DeleteRecords or disabled tiering has deleted the records of this object. A manifest page has no
 * records.
 */
function isDeleted(name: string, facts: OrphanFacts): boolean {
  const { isTiered, retentionMs, logStartOffset, inheritedStartOffset } = facts
  if (!isTiered || parseObjectName(name)!.kind === 'chapter') return true
  const segment = segmentInName(name)
  if (segment === null || segment.endOffset > logStartOffset) return false
  const ageMs = deletionMsOf(segment.retentionTimeMs, facts) - segment.retentionTimeMs
  const isExpired = retentionMs >= 0 && ageMs > retentionMs
  // The inherited start offset may come from a rebuild, and so does not prove a deletion.
  return isExpired || segment.endOffset > inheritedStartOffset
}

/**
 * An object beyond the manifest's end stays, because a rolled-back manifest may have listed it. The segments that a
 * `quarantine` object has rejected were once listed, so their age says nothing, and they stay too.
 */
function mayAge(name: string, { recordedEndOffset, rejected }: OrphanFacts): boolean {
  const { kind, firstOffset } = parseObjectName(name)!
  if (kind === 'quarantine') return rejected.size === 0
  return (segmentInName(name)?.startOffset ?? firstOffset) < recordedEndOffset && !rejected.has(name)
}
