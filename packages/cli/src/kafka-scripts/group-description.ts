/** The tables of `kafka-consumer-groups.sh --describe` for one group. */
import type { Client } from '@ottla/client'
import { adminRequest, committedOffsets, endOffsets, errorOf, type GroupDescription } from '@ottla/client/admin'
import { partitionKey } from '@ottla/client/consumer'
import { ProtocolError } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { describeGroup } from '../cluster/coordinators.ts'
import type { CommandContext } from '../context.ts'
import { throwFirst } from '../exit-codes.ts'
import { columnsText } from './java-text.ts'

const VIEWS = { offsets: offsetsText, members: membersText, state: stateText }

export async function groupText(
  { streams, signal }: CommandContext,
  client: Client,
  { group, view }: { readonly group: string; readonly view: keyof typeof VIEWS },
): Promise<string> {
  const described = await describeGroup(client, group, signal)
  const { error, state } = described
  if (error?.error === 'GROUP_ID_NOT_FOUND') throw new ProtocolError(error.error, `Group ${group} not found.`)
  throwFirst([error])
  if (state === 'Empty') streams.writeError(`\nConsumer group '${group}' has no active members.\n`)
  else if (state !== 'Stable') streams.writeError(`\nWarning: Consumer group '${group}' is rebalancing.\n`)
  return `\n${await VIEWS[view](described, client, signal)}`
}

async function offsetsText({ groupId, members }: GroupDescription, client: Client, signal: AbortSignal) {
  const committed = new Map((await committedOffsets(client, groupId, signal)).map((one) => [partitionKey(one), one]))
  const assigned = members.flatMap((member) => member.assignment.map((one) => ({ ...one, member })))
  const owners = new Map(assigned.map((one) => [partitionKey(one), one.member]))
  const uncommitted = assigned.filter((one) => !committed.has(partitionKey(one)))
  const ends = await endOffsets(client, uncommitted, { signal })
  const partitions = [...committed.values(), ...uncommitted]
  partitions.sort((a, b) => a.topic.localeCompare(b.topic, 'en') || a.partition - b.partition)
  const rows = partitions.map(({ topic, partition }) => {
    const key = partitionKey({ topic, partition })
    const { offset = -1, endOffset = ends.get(key) ?? -1 } = committed.get(key) ?? {}
    const offsets = [offset, endOffset].map((one) => (one < 0 ? null : one))
    const lag = offsets.includes(null) ? null : endOffset - offset
    const owner = owners.get(key)
    return [groupId, topic, partition, ...offsets, lag, owner?.memberId, owner?.host, owner?.clientId]
  })
  const ofOffsets = { 'CURRENT-OFFSET': 15, 'LOG-END-OFFSET': 15, LAG: 15 }
  const columns = { GROUP: 15, TOPIC: 15, PARTITION: 10, ...ofOffsets, 'CONSUMER-ID': 15, HOST: 15, 'CLIENT-ID': 0 }
  return columnsText(columns, rows)
}

function membersText({ groupId, members }: GroupDescription): string {
  const hasStatic = members.some(({ groupInstanceId }) => groupInstanceId !== null)
  const ids = { GROUP: 15, 'CONSUMER-ID': 15, ...(hasStatic && { 'GROUP-INSTANCE-ID': 17 }) }
  const rows = members.map(({ memberId, groupInstanceId, host, clientId, assignment }) => {
    return [groupId, memberId, ...(hasStatic ? [groupInstanceId] : []), host, clientId, assignment.length]
  })
  return columnsText({ ...ids, HOST: 15, 'CLIENT-ID': 15, '#PARTITIONS': 16 }, rows)
}

async function stateText({ groupId, assignor, state, members }: GroupDescription, client: Client, signal: AbortSignal) {
  const call = { api: FindCoordinator, request: { key: groupId }, reads: true, versionMax: 3 }
  const { errorCode, host, port, nodeId } = await adminRequest(client, call, { signal })
  throwFirst([errorOf('find the coordinator', errorCode)])
  const columns = { GROUP: 15, 'COORDINATOR (ID)': 25, 'ASSIGNMENT-STRATEGY': 20, STATE: 20, '#MEMBERS': 0 }
  return columnsText(columns, [[groupId, `${host}:${port}  (${nodeId})`, assignor || null, state, members.length]])
}
