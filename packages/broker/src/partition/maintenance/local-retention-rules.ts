/** Decides which of a topic's retention limits apply to the local log of a replica. Pure. */
import type { RetentionRules } from '@ottla/storage'

export interface RetainedReplica {
  /** `remote` is null unless the topic is tiered. */
  readonly rules: { readonly retention: RetentionRules; readonly remote: { readonly local: RetentionRules } | null }
  readonly tiering: {
    /** Null if this broker has no object store. */
    readonly remote: object | null
    /** The partition's start offset, including its records in the object store. Null while it is unknown. */
    readonly knownStartOffset: number | null
  }
  readonly log: { readonly logStartOffset: number }
}

export function localRetentionRules(partition: RetainedReplica): RetentionRules {
  const { remote, retention } = partition.rules
  if (remote === null) return retention
  if (partition.tiering.remote !== null) return remote.local
  // Time-based retention needs all records, because older records that exist only in the object store may have newer
  // timestamps. Size-based retention needs only the local records, because the size is measured from the newest record.
  const hasAll = (partition.tiering.knownStartOffset ?? 0) >= partition.log.logStartOffset
  return hasAll ? retention : { ...retention, retentionMs: -1 }
}
