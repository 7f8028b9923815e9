/** For tests: sends classic protocol requests to a classic or consumer group. */
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  decodeVersioned,
  encodeVersioned,
  errorName,
} from '@ottla/protocol'
import type { JoinReply, LeaveReply, SyncReply } from '../classic/classic-replies.ts'
import { GROUP, Scene } from './consumer-fixture.ts'
import { testCaller } from './transcript.ts'

/** Partitions by topic. */
export type Owned = Readonly<Record<string, readonly number[]>>

function metadata(topics: readonly string[], owned: Owned = {}): Buffer {
  const ownedPartitions = Object.entries(owned).map(([topic, partitions]) => ({ topic, partitions: [...partitions] }))
  return encodeVersioned(ConsumerProtocolSubscription, 1, { topics: [...topics], ownedPartitions })
}

/** Sends the requests of classic members, whatever the group's type. */
export class Classic extends Scene {
  join11(
    memberId: string,
    topics: readonly string[],
    more: { owned?: Owned; instanceId?: string; apiVersion?: number; protocols?: string[]; metadata?: Buffer } = {},
    connectionId = 1,
  ) {
    const { owned = {}, instanceId = null, apiVersion = 9, protocols = ['range'] } = more
    const subscription = more.metadata ?? metadata(topics, owned)
    const request = {
      groupId: GROUP,
      sessionTimeoutMs: 20_000,
      rebalanceTimeoutMs: 30_000,
      memberId,
      groupInstanceId: instanceId,
      protocolType: 'consumer',
      protocols: protocols.map((name) => ({ name, metadata: subscription })),
      reason: null,
    }
    return this.transcript.submit<JoinReply>((machine, ticket, nowMs) =>
      machine.join({ request, caller: testCaller({ apiVersion, connectionId }), ticket }, nowMs),
    )
  }

  sync14(memberId: string, generationId: number, assignments: { memberId: string; assignment: Buffer }[] = []) {
    const request = {
      groupId: GROUP,
      generationId,
      memberId,
      groupInstanceId: null,
      protocolType: 'consumer',
      protocolName: 'range',
      assignments,
    }
    return this.transcript.submit<SyncReply>((machine, ticket, nowMs) =>
      machine.sync({ request, caller: testCaller({ apiVersion: 5 }), ticket }, nowMs),
    )
  }

  /** Sends SyncGroup, and returns the assigned partitions by topic. */
  assigned(memberId: string, generationId: number): Owned {
    const { assignment } = this.sync14(memberId, generationId).reply
    const { assignedPartitions } = decodeVersioned(ConsumerProtocolAssignment, assignment)
    return Object.fromEntries(assignedPartitions.map(({ topic, partitions }) => [topic, [...partitions]]))
  }

  heartbeat12(memberId: string, generationId: number): string {
    const request = { groupId: GROUP, generationId, memberId, groupInstanceId: null }
    const { reply } = this.transcript.submit<{ errorCode: number }>((machine, ticket, nowMs) =>
      machine.heartbeat({ request, caller: testCaller(), ticket }, nowMs),
    )
    return errorName(reply.errorCode)
  }

  leave13(members: readonly (string | { memberId: string; groupInstanceId: string })[]): string[] {
    const request = {
      groupId: GROUP,
      memberId: '',
      members: members.map((member) => ({
        ...(typeof member === 'string' ? { memberId: member, groupInstanceId: null } : member),
        reason: null,
      })),
    }
    const { reply } = this.transcript.submit<LeaveReply>((machine, ticket, nowMs) =>
      machine.leave({ request, caller: testCaller({ apiVersion: 5 }), ticket }, nowMs),
    )
    return reply.members!.map(({ errorCode }) => errorName(errorCode))
  }
}
