/**
 * Describes an application of `ottla/streams` from its consumer group alone. The members' metadata has the topology,
 * and the metadata of the committed offsets has the watermarks and the counts of late records.
 */
import { type Client, Coordinator } from '@ottla/client'
import { type GroupDescription, type GroupOffset, listGroupOffsets } from '@ottla/client/admin'
import { ConsumerProtocolSubscription, decodeVersioned } from '@ottla/protocol'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import type { Subtopology } from '../views.ts'
import { GROUP_MS_MAX } from './group-lag.ts'

export const STREAMS_PROTOCOL = 'ottla-streams-1'

type Shape = Pick<Subtopology, 'operators' | 'outputs'> & {
  readonly topics: readonly string[]
  readonly hasState: boolean
}

/** Returns null unless the group is a running application whose members have a readable topology. */
export async function describeApplication(client: Client, group: GroupDescription): Promise<Subtopology[] | null> {
  const shapes = group.assignor === STREAMS_PROTOCOL ? await topologyOf(client, group) : null
  if (shapes === null) return null
  const offsets = Map.groupBy(
    await listGroupOffsets(client, group.groupId, { timeoutMs: GROUP_MS_MAX }),
    ({ topic }) => topic,
  )
  return shapes.map(({ topics, operators, outputs }) => {
    const inputs = topics.map((topic) => inputOf(topic, offsets.get(topic) ?? []))
    const lateCounts = numbersIn(
      topics.flatMap((topic) => offsets.get(topic) ?? []),
      /(?:^| )late:(\d+)$/,
    )
    return { inputs, operators, outputs, lateRecords: lateCounts.reduce((sum, count) => sum + count, 0) }
  })
}

/** Returns the sub-topologies of a running application, or null if its members' metadata cannot be read. */
export async function topologyOf(client: Client, group: GroupDescription): Promise<Shape[] | null> {
  const { groups } = await new Coordinator(client, group.groupId).request({
    api: DescribeGroups,
    request: { groups: [group.groupId] },
    codes: (response) => response.groups.map(({ errorCode }) => errorCode),
    timeoutMs: GROUP_MS_MAX,
    retryForMs: GROUP_MS_MAX,
  })
  // During a rollout, only the instances of one topology have tasks.
  const owner = group.members.find(({ assignment }) => assignment.length > 0)
  const member = groups[0]?.members.find(({ memberId }) => memberId === owner?.memberId)
  return member === undefined ? null : shapesOf(member.memberMetadata)
}

/** Any client can join a group, so the metadata may be anything. */
function shapesOf(metadata: Buffer): Shape[] | null {
  try {
    const { userData } = decodeVersioned(ConsumerProtocolSubscription, metadata, { newer: 'clamped' })
    const { structure, operators } = JSON.parse(String(userData))
    return structure.map((part: { inputs: unknown[][]; outputs: unknown[]; stores: unknown[] }, index: number) => ({
      topics: part.inputs.map(([topic]) => String(topic)),
      operators: (operators?.[index] ?? part.stores).map(String),
      outputs: part.outputs.map(String),
      hasState: part.stores.length > 0,
    }))
  } catch {
    return null
  }
}

function inputOf(topic: string, offsets: readonly GroupOffset[]): Subtopology['inputs'][number] {
  const watermarks = numbersIn(offsets, /^ottla-time:(\d{1,15})(?: |$)/)
  const lags = offsets.filter(({ lag }) => lag >= 0)
  return {
    topic,
    lag: lags.length === 0 ? null : lags.reduce((sum, { lag }) => sum + lag, 0),
    watermarkMs: watermarks.length === 0 ? null : watermarks.reduce((lowest, timeMs) => Math.min(lowest, timeMs)),
  }
}

function numbersIn(offsets: readonly GroupOffset[], pattern: RegExp): number[] {
  return offsets.flatMap(({ metadata }) => pattern.exec(metadata)?.[1] ?? []).map(Number)
}
