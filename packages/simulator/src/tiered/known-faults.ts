/** Faults of tiered and diskless topics that the search finds, and that are not fixed yet. A fix removes its entry. */
import type { KnownFault } from '../search/scenario.ts'

export const TIERED_KNOWN_FAULTS: readonly KnownFault[] = [
  {
    name: 'restore-truncates-bucket',
    summary: 'A leader that was restored from a backup deletes all newer records from the bucket',
    features: ['disaster:restored-backup'],
    anomaly: /^lost/,
  },
  {
    name: 'older-manifest-loses-segments',
    summary: 'After a rollback of the manifest the leader deletes the newer segments, and consumers skip them silently',
    features: ['disaster:manifest-rollback', 'disaster:bucket-rollback'],
    anomaly: /^(skip|lost)/,
  },
  {
    name: 'compacted-epoch-truncates-bucket',
    summary: 'A new leader deletes uploaded segments from the first leader epoch on that compaction has hidden from it',
    features: ['compaction-before-tiering'],
    anomaly: /^(skip|lost)/,
  },
  {
    name: 'upload-outlives-tiering',
    summary: 'An upload or a cleanup that outlives a switch of tiering changes the new manifest, and records are lost',
    features: ['tiering-switched-during-background-work'],
    anomaly: /^(skip|lost|stuck: a consumer)/,
  },
  {
    name: 'uploads-without-end',
    summary: 'While the manifest cannot be written, each retry uploads the segment under a new key',
    features: ['store-quirk'],
    anomaly: /^growth/,
  },
  {
    name: 'deleted-segment-returns',
    summary:
      'After the loss of all disks, a segment that DeleteRecords has passed is served again, with a gap after it',
    features: ['delete-records-with-lost-disks'],
    anomaly: /^lost: no tier has/,
  },
  {
    name: 'lost-manifest-hides-segments',
    summary: 'Without their manifest, intact segments cannot be read, although the leader had the whole list',
    features: ['disaster:lost-manifest'],
    anomaly: /^(stuck|skip|lost)/,
  },
]
