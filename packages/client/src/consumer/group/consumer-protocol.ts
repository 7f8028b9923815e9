/**
 * Encodes and decodes the data that members of a classic group exchange through the coordinator: the subscription, the
 * assignment, and the user data of the sticky assignor. The format is that of Kafka's own clients.
 */
import {
  array,
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  data,
  decodeVersioned,
  encodeVersioned,
  int32,
  Reader,
  string,
  Writer,
} from '@ottla/protocol'
import { byTopic, fromTopics, type GroupPartition } from './membership.ts'

export const PROTOCOL_TYPE = 'consumer'

/** The newest version of the format. Members that use an older version skip unknown fields. */
const VERSION = 3

/**
 * The user data of the eager sticky assignor, which is written without a version. It lists the member's previous
 * partitions, because an eager member owns no partitions when it joins.
 */
const StickyUserData = data(
  'StickyUserData',
  { versions: [0, 0] },
  {
    previousAssignment: array({ topic: string, partitions: array(int32) }),
    generation: int32,
  },
)

export interface MemberSubscription {
  readonly topics: readonly string[]
  /** The partitions that the member owns or, for an eager member, previously owned. */
  readonly owned: readonly GroupPartition[]
  /** The generation in which these partitions were assigned, or −1 if unknown. */
  readonly generation: number
  /** Null if the member has no rack. */
  readonly rack: string | null
}

/**
 * Encodes a subscription. An `eager` member owns no partitions when it joins, so its previous partitions go into the
 * user data.
 */
export function encodeSubscription(subscription: MemberSubscription, options: { eager: boolean }): Buffer {
  const { topics, owned, generation, rack: rackId } = subscription
  const previousAssignment = byTopic(owned)
  return encodeVersioned(ConsumerProtocolSubscription, VERSION, {
    topics,
    userData: options.eager ? encodeSticky({ previousAssignment, generation }) : null,
    ownedPartitions: options.eager ? [] : previousAssignment,
    generationId: options.eager ? -1 : generation,
    rackId,
  })
}

/**
 * Decodes a member's subscription for this assignor. Throws DecodeError.
 *
 * Only `sticky` reads the previous partitions from the user data. `cooperative-sticky` would treat them as partitions
 * that the member still owns and must revoke before they are reassigned. But an eager member has already revoked them,
 * so they would stay unassigned.
 */
export function decodeSubscription(bytes: Buffer, assignor: string): MemberSubscription {
  const { topics, userData, ownedPartitions, generationId, rackId } = decodeVersioned(
    ConsumerProtocolSubscription,
    bytes,
    { newer: 'clamped' },
  )
  const rack = rackId === '' ? null : rackId
  if (ownedPartitions.length > 0 || userData === null || assignor !== 'sticky')
    return { topics, owned: fromTopics(ownedPartitions), generation: generationId, rack }
  // User data in another format is ignored.
  const sticky = decodeSticky(userData)
  return { topics, owned: fromTopics(sticky.previousAssignment), generation: sticky.generation, rack }
}

export function encodeAssignment(partitions: readonly GroupPartition[]): Buffer {
  return encodeVersioned(ConsumerProtocolAssignment, VERSION, {
    assignedPartitions: byTopic(partitions),
    userData: null,
  })
}

/**
 * Decodes an assignment. An empty buffer means no partitions, because the group leader may omit a member. Throws
 * DecodeError.
 */
export function decodeAssignment(bytes: Buffer): GroupPartition[] {
  if (bytes.length === 0) return []
  return fromTopics(decodeVersioned(ConsumerProtocolAssignment, bytes, { newer: 'clamped' }).assignedPartitions)
}

type Sticky = { previousAssignment: { topic: string; partitions: number[] }[]; generation: number }

function encodeSticky(value: Sticky): Buffer {
  const writer = new Writer(256)
  StickyUserData.at(0).write(writer, value)
  return writer.toBuffer()
}

function decodeSticky(bytes: Buffer): Sticky {
  try {
    return StickyUserData.at(0).read(new Reader(bytes))
  } catch {
    return { previousAssignment: [], generation: -1 }
  }
}
