/**
 * The metadata that the instances of an application exchange in a rebalance, and the group leader's assignment logic.
 * Pure.
 *
 * The messages are JSON in the user data of Kafka's consumer protocol, so that tools show the group's partitions and
 * lag, and the offsets of its inputs do not expire while it runs. Later versions may add fields. An incompatible change
 * needs another `PROTOCOL_NAME`.
 */
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  decodeVersioned,
  encodeVersioned,
} from '@ottla/protocol'
import { assignTasks, type TaskAssignment } from './assignor.ts'

export const PROTOCOL_NAME = 'ottla-streams-1'

/** The part of a topology that instances must agree on to run side by side. Handlers may differ. */
export type Structure = readonly {
  readonly id: string
  /** The partition count of each input. */
  readonly inputs: readonly (readonly [topic: string, partitionCount: number])[]
  readonly outputs: readonly string[]
  readonly stores: readonly string[]
}[]

export interface MemberReport {
  /**
   * A counter that changes with each join, because the coordinator does not start a rebalance if the member's metadata
   * is unchanged.
   */
  readonly joinCount: number
  readonly startedMs: number
  readonly isBounded: boolean
  readonly standbys: number
  readonly structure: Structure
  /** The first operators of each sub-topology. Only the console reads them. */
  readonly operators?: readonly (readonly string[])[]
  readonly active: readonly string[]
  readonly warm: readonly string[]
  readonly offsets: readonly (readonly [task: string, offset: number])[]
}

export interface MemberAssignment extends TaskAssignment {
  /**
   * An instance is `waiting` for a rollout or a bounded run to end. A bounded run is `rejected` if the application was
   * running.
   */
  readonly status: 'accepted' | 'waiting' | 'rejected'
}

export interface ReportedMember extends MemberReport {
  readonly memberId: string
}

export function taskId(subtopologyId: string, partition: number): string {
  return `${subtopologyId}-${partition}`
}

export function taskCount({ inputs }: Structure[number]): number {
  return Math.max(...inputs.map(([, count]) => count))
}

/**
 * Assigns tasks only to instances with the same topology structure, because tasks of different structures could share
 * an input or a store. The structure that most instances run wins, and the newest instance breaks a tie. So a rolling
 * upgrade switches once, at its midpoint.
 */
export function assignGroup(members: readonly ReportedMember[]): Map<string, MemberAssignment> {
  const byAge = members.toSorted((a, b) => a.startedMs - b.startedMs || (a.memberId < b.memberId ? -1 : 1))
  // A bounded run never displaces a running application, even if clock skew makes the run appear older.
  const owners = byAge.filter(({ active }) => active.length > 0)
  const first = owners.find((member) => !member.isBounded) ?? owners[0] ?? byAge[0]!
  const { isBounded } = first
  const peers = isBounded ? [first] : byAge.filter((member) => !member.isBounded)
  const versions = [...Map.groupBy(peers.toReversed(), ({ structure }) => JSON.stringify(structure)).values()]
  const chosen = versions.reduce((best, version) => (version.length > best.length ? version : best))
  const { structure, standbys } = chosen[0]!
  const taskSets = structure.map((part) => ({
    taskIds: Array.from({ length: taskCount(part) }, (_, partition) => taskId(part.id, partition)),
    isStateful: part.stores.length > 0,
  }))
  const candidates = chosen.toReversed().map(({ memberId, active, warm, offsets }) => {
    return { memberId, active: new Set(active), warm: new Set(warm), offsets: new Map(offsets) }
  })
  const assignments = assignTasks(candidates, { taskSets, standbys })
  return new Map(
    members.map((member): [string, MemberAssignment] => {
      const tasks = assignments.get(member.memberId)
      if (tasks !== undefined) return [member.memberId, { ...tasks, status: 'accepted' }]
      const status = member.isBounded && !isBounded ? 'rejected' : 'waiting'
      return [member.memberId, { active: [], standby: [], warmUp: [], status }]
    }),
  )
}

export function encodeReport(report: MemberReport): Buffer {
  const topics = report.structure.flatMap(({ inputs }) => inputs.map(([topic]) => topic))
  const userData = Buffer.from(JSON.stringify(report))
  return encodeVersioned(ConsumerProtocolSubscription, 0, {
    topics,
    userData,
    ownedPartitions: [],
    generationId: -1,
    rackId: null,
  })
}

export function decodeReport(bytes: Buffer): MemberReport {
  return JSON.parse(String(decodeVersioned(ConsumerProtocolSubscription, bytes, { newer: 'clamped' }).userData))
}

export function encodeAssignment(assignment: MemberAssignment, structure: Structure): Buffer {
  const active = new Set(assignment.active)
  const assignedPartitions = structure.flatMap(({ id, inputs }) =>
    inputs.map(([topic, length]) => {
      const all = Array.from({ length }, (_, partition) => partition)
      return { topic, partitions: all.filter((partition) => active.has(taskId(id, partition))) }
    }),
  )
  const userData = Buffer.from(JSON.stringify(assignment))
  return encodeVersioned(ConsumerProtocolAssignment, 0, { assignedPartitions, userData })
}

export function decodeAssignment(bytes: Buffer): MemberAssignment {
  return JSON.parse(String(decodeVersioned(ConsumerProtocolAssignment, bytes, { newer: 'clamped' }).userData))
}
