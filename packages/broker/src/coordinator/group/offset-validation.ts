/** Checks whether a member may commit or fetch offsets for its group. */
import type { ErrorName } from '@ottla/protocol'
import type { CommitCheck, CommitRequest, CommittedTopic, FetchRequest } from './group.ts'

/** A member of a consumer or a streams group. */
export interface OffsetMember {
  readonly epoch: number
  readonly previousEpoch: number
  /** Not null if the member uses the classic protocol. */
  readonly classic?: object | null
}

interface Committers<Member> {
  readonly members: ReadonlyMap<string, Member>
  /** Returns the epoch at which the partition was assigned to the member, or null if the member does not own it. */
  readonly ownedSince: (member: Member, topic: CommittedTopic, partition: number) => number | null
}

/** The first version of OffsetCommit that supports member epochs. */
const COMMIT_VERSION_WITH_EPOCH = 9
/** The first version of TxnOffsetCommit that supports STALE_MEMBER_EPOCH. */
const TRANSACTIONAL_VERSION_WITH_STALE_EPOCH = 6

export function checkCommit<Member extends OffsetMember>(
  { members, ownedSince }: Committers<Member>,
  request: CommitRequest,
): CommitCheck {
  const { memberId, groupInstanceId, generationOrEpoch: epoch, isTransactional, apiVersion } = request
  const allowed = { error: null, timers: [] }
  // The client is not a member: it is an admin client, or a consumer with manually assigned partitions.
  if (epoch < 0 && members.size === 0) return allowed
  if (isTransactional && epoch === -1 && memberId === '' && groupInstanceId === null) return allowed
  const member = members.get(memberId)
  if (member === undefined) return { error: 'UNKNOWN_MEMBER_ID', timers: [] }
  const knowsEpochs = isTransactional || isClassic(member) || apiVersion >= COMMIT_VERSION_WITH_EPOCH
  if (!knowsEpochs) return { error: 'UNSUPPORTED_VERSION', timers: [] }
  if (epoch === member.epoch) return allowed
  const knowsStaleness = !isTransactional || apiVersion >= TRANSACTIONAL_VERSION_WITH_STALE_EPOCH
  const error = knowsStaleness ? staleness(member) : 'ILLEGAL_GENERATION'
  // Classic members commit before they rejoin, so they never commit with an older generation.
  if (isClassic(member) || epoch > member.epoch) return { error, timers: [] }
  return {
    ...allowed,
    partitionError: (topic, partition) => {
      const since = ownedSince(member, topic, partition)
      return since === null || epoch < since ? error : null
    },
  }
}

export function fetchError(
  members: ReadonlyMap<string, OffsetMember>,
  { memberId, memberEpoch }: FetchRequest,
): ErrorName | null {
  if (memberId === null && memberEpoch < 0) return null
  const member = members.get(memberId ?? '')
  if (member === undefined) return 'UNKNOWN_MEMBER_ID'
  // Also accept the previous epoch, because the member may not have received the response with its current epoch yet.
  // It then fetches offsets for partitions that were assigned to it in the previous epoch.
  const isKnown = memberEpoch === member.epoch || memberEpoch === member.previousEpoch
  return isKnown ? null : staleness(member)
}

function staleness(member: OffsetMember): ErrorName {
  return isClassic(member) ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH'
}

function isClassic({ classic = null }: OffsetMember): boolean {
  return classic !== null
}
