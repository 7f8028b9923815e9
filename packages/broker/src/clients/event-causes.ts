/** For each cause of an event: which events are alike, and its line in the log. */
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'

interface Cause {
  /** Whether it concerns a transactional id, and not a group. */
  readonly isTransactional: boolean
  /** Whether one rebalance can cause it for every member. */
  readonly comesInBursts: boolean
  /** The details in which the events of a row are equal. */
  readonly sameIn: readonly ('reason' | 'error' | 'timeoutMs' | 'instanceId' | 'partitions')[]
}

const ofMembers = (...sameIn: Cause['sameIn']): Cause => ({ isTransactional: false, comesInBursts: true, sameIn })
const ofGroup = (...sameIn: Cause['sameIn']): Cause => ({ isTransactional: false, comesInBursts: false, sameIn })
const ofProducer = (...sameIn: Cause['sameIn']): Cause => ({ isTransactional: true, comesInBursts: false, sameIn })

export const CAUSES: Readonly<Record<EventCause, Cause>> = {
  // The reason with which Java's consumer joins contains its member id.
  'member-joined': ofMembers(),
  'member-left': ofMembers('reason'),
  'member-returned': ofMembers('timeoutMs'),
  'member-rejoined': ofMembers('reason'),
  'member-replaced': ofMembers(),
  'member-removed': ofMembers('reason'),
  'session-expired': ofMembers('timeoutMs'),
  'rebalance-timed-out': ofMembers('timeoutMs'),
  'sync-timed-out': ofMembers('timeoutMs'),
  'removal-loop': ofGroup(),
  'subscription-changed': ofMembers('partitions'),
  'topics-changed': ofGroup('partitions'),
  'join-rejected': ofMembers('error', 'timeoutMs'),
  'instance-conflict': ofMembers('error', 'instanceId'),
  'commit-rejected': ofMembers('error'),
  'reset-rejected': ofGroup(),
  'offsets-reset': ofGroup('partitions'),
  'offsets-deleted': ofGroup('partitions'),
  'offsets-expired': ofGroup('partitions'),
  'records-missed': ofGroup('partitions'),
  'offset-beyond-end': ofGroup('partitions'),
  'locks-expired': ofGroup('timeoutMs'),
  'acknowledgement-rejected': ofGroup('error'),
  'record-repeated': ofGroup(),
  'record-dropped': ofGroup('partitions'),
  'transaction-timed-out': ofProducer('timeoutMs'),
  'transaction-fenced': ofProducer(),
  'producer-replaced': ofProducer(),
}
