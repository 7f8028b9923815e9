/** What the files of this folder need to handle an event, and the little state that is not in the log. */
import type { Step, TimerStart } from '../../runtime/state-machine.ts'
import { type Expiry, memberTimer } from '../consumer/consumer-group-context.ts'
import type { GroupEnvironment } from '../group.ts'
import type { StreamsSettings } from '../group-settings.ts'
import type { MemberConnections } from '../member-checks.ts'
import type { ConfiguredTopology } from './configured-topology.ts'
import type { StreamsGroupState } from './streams-group-state.ts'
import type { StreamsHeartbeatCall } from './streams-heartbeat-request.ts'
import type { StreamsMember } from './streams-member.ts'
import type { TaskOffsets } from './task-offsets.ts'

export interface SoftState {
  /** Null: a topic may have changed since it was computed. */
  configured: ConfiguredTopology | null
  /** A new group waits for more members before the first tasks are assigned. */
  isDelayed: boolean
  /** The member that has asked all others to stop. */
  shutdownBy: string | null
  /** Rises when a member that answers queries gets other tasks. */
  endpointEpoch: number
  readonly connections: MemberConnections
  /** By member id. */
  readonly taskOffsets: Map<string, TaskOffsets>
}

export interface StreamsContext {
  readonly groupId: string
  readonly state: StreamsGroupState
  readonly environment: GroupEnvironment
  readonly soft: SoftState
  /** Called when the time for a member is over. */
  readonly expired: (expiry: Expiry, nowMs: number) => Step
}

export function settingsOf({ environment, groupId }: StreamsContext): StreamsSettings {
  return environment.settings(groupId).streams
}

export function sessionTimer(context: StreamsContext, member: StreamsMember): TimerStart {
  return memberTimer(context, member, { purpose: 'session', afterMs: settingsOf(context).sessionTimeoutMs })
}

/** Runs while the member still has tasks to give up. */
export function rebalanceTimer(context: StreamsContext, member: StreamsMember): TimerStart {
  return memberTimer(context, member, { purpose: 'rebalance', afterMs: member.rebalanceTimeoutMs })
}

/**
 * Handles a heartbeat. The code for requests comes with them, because most brokers have no streams group, and start faster without
 * it. A broker that loads a group needs only its state and its timers.
 */
export type HandleHeartbeat = (context: StreamsContext, call: StreamsHeartbeatCall) => Step
