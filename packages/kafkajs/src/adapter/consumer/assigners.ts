/** The built-in assigner, and the format in which assigners exchange subscriptions and assignments. */
import { ConsumerProtocolAssignment, ConsumerProtocolSubscription, encodeVersioned, Reader } from '@ottla/protocol'
import type {
  Assignment,
  GroupMember,
  MemberAssignment,
  MemberMetadata,
  PartitionAssigner,
} from '../../../types/index.js'

const VERSION_BYTES = 2

type Encodable<Value> = Omit<Value, 'userData'> & { userData?: Buffer | string | null }

/**
 * An assigner chooses the version number freely. The layout is always that of version 0, which later versions only
 * extend.
 */
export const AssignerProtocol = {
  MemberMetadata: {
    encode({ version, topics, userData }: Encodable<MemberMetadata>): Buffer {
      return withVersion(
        encodeVersioned(ConsumerProtocolSubscription, 0, { topics, userData: bytesOf(userData) }),
        version,
      )
    },
    decode(bytes: Buffer): MemberMetadata {
      const { topics, userData } = ConsumerProtocolSubscription.at(0).read(new Reader(bytes.subarray(VERSION_BYTES)))
      return { version: bytes.readInt16BE(0), topics: [...topics], userData: userData as Buffer }
    },
  },
  MemberAssignment: {
    encode({ version, assignment, userData }: Encodable<MemberAssignment>): Buffer {
      const assignedPartitions = Object.entries(assignment).map(([topic, partitions]) => ({ topic, partitions }))
      const value = { assignedPartitions, userData: bytesOf(userData) }
      return withVersion(encodeVersioned(ConsumerProtocolAssignment, 0, value), version)
    },
    /** Returns null for a member that was assigned nothing. */
    decode(bytes: Buffer): MemberAssignment | null {
      if (bytes.length < VERSION_BYTES) return null
      const { assignedPartitions, userData } = ConsumerProtocolAssignment.at(0).read(
        new Reader(bytes.subarray(VERSION_BYTES)),
      )
      const assignment = Object.fromEntries(assignedPartitions.map(({ topic, partitions }) => [topic, [...partitions]]))
      return { version: bytes.readInt16BE(0), assignment, userData: userData as Buffer }
    },
  },
}

function bytesOf(userData: Buffer | string | null | undefined): Buffer | null {
  return userData === null ? null : Buffer.from(userData ?? '')
}

/** The program gets a copy, because encoded messages share their memory. */
function withVersion(encoded: Buffer, version: number): Buffer {
  const bytes = Buffer.alloc(encoded.length, encoded)
  bytes.writeInt16BE(version, 0)
  return bytes
}

/** Returns the topics of a member, or null if its assigner has a format of its own. */
export function topicsOf({ memberMetadata }: GroupMember): string[] | null {
  try {
    return AssignerProtocol.MemberMetadata.decode(memberMetadata).topics
  } catch {
    return null
  }
}

/**
 * Deals the partitions to the members round-robin. A topic goes only to its subscribers, and the topics of all members
 * are dealt, so that no partition is left unread while a deployment changes the subscription.
 */
const roundRobin: PartitionAssigner = ({ cluster }) => ({
  name: 'RoundRobinAssigner',
  version: 0,
  protocol({ topics }) {
    return { name: this.name, metadata: AssignerProtocol.MemberMetadata.encode({ version: this.version, topics }) }
  },
  async assign({ members, topics }) {
    const shares = members
      .map((member) => ({
        memberId: member.memberId,
        topics: new Set(topicsOf(member) ?? topics),
        assignment: Object.create(null) as Assignment,
      }))
      .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
    let counter = 0
    for (const topic of new Set([...topics, ...shares.flatMap((share) => [...share.topics])])) {
      if (!shares.some((share) => share.topics.has(topic))) continue
      for (const { partitionId } of cluster.findTopicPartitionMetadata(topic)) {
        while (!shares[counter % shares.length]!.topics.has(topic)) counter++
        const { assignment } = shares[counter++ % shares.length]!
        assignment[topic] ??= []
        assignment[topic].push(partitionId)
      }
    }
    return shares.map(({ memberId, assignment }) => {
      return {
        memberId,
        memberAssignment: AssignerProtocol.MemberAssignment.encode({ version: this.version, assignment }),
      }
    })
  },
})

export const PartitionAssigners = { roundRobin }
