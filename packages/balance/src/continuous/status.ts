/** The settings of the continuous balancer, what it reports, and the request for that report. */
import type { Client } from '@ottla/client'
import { type AdminOptions, adminRequest, describeCluster, errorOf } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { DescribeBalancer } from '@ottla/protocol/apis/10040-describe-balancer.ts'
import type { Move } from '../plan.ts'

export interface BalancerSettings {
  /** If false, the balancer starts nothing, and only removes the throttle when its moves have ended. */
  readonly isEnabled: boolean
  /** How long a broker must be gone before its replicas are recreated on others. */
  readonly brokerFailureMs: number
  /**
   * The same for a replica that is offline on a running broker, as on a failed disk. Default: it is never recreated.
   */
  readonly diskFailureMs?: number
  /** The throttle of each broker, on top of what is produced to the partitions that it copies. */
  readonly bytesPerSecond: number
  /** Names of topics, or prefixes that end in `*`. */
  readonly excludedTopics: readonly string[]
  /** These brokers are treated as cordoned. */
  readonly excludedBrokers: readonly number[]
}

export interface ReasonedMove extends Move {
  readonly reason: string
  /** The earlier target, if this changes the target of a move in progress. */
  readonly replaces?: readonly number[]
}

export interface BalancerStatus {
  /** `waiting` ends by itself. `blocked` needs an operator. */
  readonly state: 'off' | 'idle' | 'moving' | 'waiting' | 'blocked'
  /** What the balancer does, what it will do next and when, or what keeps it from acting. */
  readonly message: string
  /** Its moves in progress, and the first of those that will follow. */
  readonly running: readonly ReasonedMove[]
  readonly next: readonly ReasonedMove[]
  /** All moves that are in progress or planned, and the bytes that they copy. */
  readonly pendingMoves: number
  readonly pendingBytes: number
}

export function idleStatus(state: BalancerStatus['state'], message: string): BalancerStatus {
  return { state, message, running: [], next: [], pendingMoves: 0, pendingBytes: 0 }
}

/** Whether this broker has `balancer.enable`. */
export async function hasBalancer(client: Client, nodeId: number): Promise<boolean> {
  return (await ask(client, nodeId, {}))?.isEnabled === true
}

/**
 * Asks the controller's broker, which hosts the balancer. Returns null if the cluster has no balancer, as Apache Kafka
 * has none.
 */
export async function describeBalancer(client: Client, options: AdminOptions = {}): Promise<BalancerStatus | null> {
  const { controllerId: nodeId } = await describeCluster(client, options)
  if (nodeId < 0) return idleStatus('waiting', 'The cluster has no controller')
  const response = await ask(client, nodeId, options)
  if (response === null) return null
  if (response.status !== null) return JSON.parse(response.status.toString()) as BalancerStatus
  if (!response.isEnabled) return idleStatus('off', 'To turn it on: ottla broker alter --set balancer.enable=true')
  return idleStatus('waiting', `It has not started on broker ${nodeId} yet. It runs only in "ottla start"`)
}

async function ask(client: Client, nodeId: number, options: AdminOptions) {
  try {
    const response = await adminRequest(client, { api: DescribeBalancer, request: {}, reads: true, nodeId }, options)
    const error = errorOf('describe the balancer', response.errorCode)
    if (error !== null) throw error
    return response
  } catch (error) {
    if (error instanceof UnsupportedVersionError) return null
    throw error
  }
}
