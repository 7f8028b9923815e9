/** The context in which a streams group handles an event, including soft state that is not in the log. */
import type { EventPartition } from '../../runtime/events.ts'
import type { Step, TimerStart } from '../../runtime/state-machine.ts'
import type { GroupEnvironment } from '../group.ts'
import type { StreamsSettings } from '../group-settings.ts'
import { memberTimer, type TimerContext } from '../heartbeat-group.ts'
import type { MemberConnections } from '../member-checks.ts'
import type { ConfiguredTopology } from './configured-topology.ts'
import type { StreamsGroupState } from './streams-group-state.ts'
import type { StreamsHeartbeatCall } from './streams-heartbeat-request.ts'
import type { StreamsMember } from './streams-member.ts'
import type { TaskOffsets } from './task-offsets.ts'

export interface SoftState {
  /** The cached configured topology, or null if a topic may have changed since it was computed. */
  configured: ConfiguredTopology | null
  /** Whether a new group is still waiting for more members before its first assignment. */
  isDelayed: boolean
  /** The member that requested the shutdown of the application. */
  shutdownBy: string | null
  /** Incremented when the task assignment changes for a member that serves interactive queries. */
  endpointEpoch: number
  /** The topics of the topology that have changed since the last epoch. */
  readonly changedTopics: Set<string>
  readonly connections: MemberConnections
  /** Keyed by member id. */
  readonly taskOffsets: Map<string, TaskOffsets>
}

export interface StreamsContext extends TimerContext {
  readonly state: StreamsGroupState
  readonly environment: GroupEnvironment
  readonly soft: SoftState
}

export function settingsOf({ environment, groupId }: StreamsContext): StreamsSettings {
  return environment.settings(groupId).streams
}

export function sessionTimer(context: StreamsContext, member: StreamsMember): TimerStart {
  return memberTimer(context, member, { purpose: 'session', afterMs: settingsOf(context).sessionTimeoutMs })
}

/** Returns the source partitions of the member's active tasks. */
export function heldBy({ state }: StreamsContext, { assigned }: StreamsMember): EventPartition[] {
  return (state.topology?.subtopologies ?? []).flatMap(({ subtopologyId, sourceTopics }) =>
    sourceTopics.flatMap((topic) =>
      Array.from(assigned.active.get(subtopologyId) ?? [], (partition) => ({ topic, partition })),
    ),
  )
}

/**
 * Handles a heartbeat. The handler is passed in with the request, because most brokers have no streams group and start
 * faster if the handler is not loaded. Loading a group needs only its state and its timers.
 */
export type HandleHeartbeat = (context: StreamsContext, call: StreamsHeartbeatCall) => Step
