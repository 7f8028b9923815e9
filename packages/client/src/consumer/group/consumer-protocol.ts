/**
 * Owns the bytes that members of a classic group exchange through the coordinator, in the format of Kafka's own
 * clients: subscription, assignment, and the user data of the sticky assignor.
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

/** The newest version. Members with an older one skip the fields that they do not know. */
const VERSION = 3

/**
 * The eager sticky assignor writes this without a version. A member owns no partitions when it joins, so these are its
 * previous ones.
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
  /** The member's partitions, or its previous ones. */
  readonly owned: readonly GroupPartition[]
  /** The generation of the assignment with these partitions; −1 if unknown. */
  readonly generation: number
  /** Null if the member has no rack. */
  readonly rack: string | null
}

/** An `eager` member owns no partitions when it joins. Its previous ones are in the user data. */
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
 * Only `sticky` reads the user data. `cooperative-sticky` would treat them as partitions that the member still owns and must revoke before
 * they are reassigned. But an eager member has already revoked them, so they would stay unassigned.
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

/** An empty buffer means no partitions: the group's leader may leave a member out. Throws DecodeError. */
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
