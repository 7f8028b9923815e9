/**
 * Finds out whether a group is a stream application whose internal topics must have the partition count of one of its
 * inputs. Only a topology proves that. The names of topics can only show that it is possible.
 */
import { type Client, Coordinator } from '@ottla/client'
import type { TopicDescription } from '@ottla/client/admin'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import type { DependentGroup } from '../views.ts'
import { GROUP_MS_MAX } from './group-lag.ts'
import { STREAMS_PROTOCOL, topologyOf } from './streams-application.ts'
import type { TopicReader } from './topic-readers.ts'

/** The assignor of Kafka Streams in a classic group. */
const KAFKA_STREAMS_PROTOCOL = 'stream'

type InputState = Pick<DependentGroup, 'kind' | 'keepsState'>

export interface Input {
  readonly topic: string
  /** The topics that the user may describe, and whether there may be others. */
  readonly topics: () => Promise<{ readonly listed: readonly TopicDescription[]; readonly mayOmit: boolean }>
}

/** Never rejects: what cannot be read is unknown. */
export async function inputStateOf(client: Client, reader: TopicReader, input: Input): Promise<InputState> {
  const { listing, description, offsets } = reader
  if (listing.protocolType === 'share') return { kind: 'share', keepsState: false }
  if (listing.type === 'streams')
    return { kind: 'streams', keepsState: await inStreamsGroup(client, reader, input).catch(() => null) }
  const isStable = description?.state === 'Stable' && description.error === null
  const assignor = isStable ? description.assignor : null
  if (assignor === STREAMS_PROTOCOL) {
    const parts = await topologyOf(client, description!).catch(() => null)
    return {
      kind: 'streams',
      keepsState: parts?.some((one) => one.hasState && one.topics.includes(input.topic)) ?? null,
    }
  }
  const isKafkaStreams = assignor === KAFKA_STREAMS_PROTOCOL
  if (!isKafkaStreams && (isStable || listing.type === 'consumer')) return { kind: 'consumer', keepsState: false }
  const kind = isKafkaStreams ? 'streams' : 'consumer'
  const found = await input.topics().catch(() => null)
  if (found === null) return { kind, keepsState: null }
  // Both libraries name their internal topics in this way, and commit their event time as the metadata of an offset.
  const isInternal = (name: string): boolean =>
    name.startsWith(`${listing.groupId}-`) && /-(changelog|repartition)$/.test(name)
  const mayBeHidden = found.mayOmit && (isKafkaStreams || offsets.some((one) => one.offset >= 0 && one.metadata !== ''))
  const count = found.listed.find(({ name }) => name === input.topic)?.partitions.length
  const alike = found.listed.filter(({ name, partitions }) => isInternal(name) && partitions.length === count)
  if (alike.length === 0) return { kind, keepsState: mayBeHidden ? null : false }
  // Without a repartition or another input, only this topic can feed the changelogs.
  const isOnlyInput =
    isKafkaStreams &&
    description!.members.every(({ subscription }) => subscription?.topics.every((name) => name === input.topic))
  return { kind, keepsState: isOnlyInput ? true : null }
}

/** The coordinator keeps the topology of a streams group (KIP-1071), even while the application is stopped. */
async function inStreamsGroup(client: Client, { listing }: TopicReader, { topic }: Input): Promise<boolean | null> {
  const { groups } = await new Coordinator(client, listing.groupId).request({
    api: StreamsGroupDescribe,
    request: { groupIds: [listing.groupId], includeAuthorizedOperations: false },
    codes: (response) => response.groups.map(({ errorCode }) => errorCode),
    timeoutMs: GROUP_MS_MAX,
    retryForMs: GROUP_MS_MAX,
  })
  const readers = groups[0]!.topology?.subtopologies?.filter(
    ({ sourceTopics, repartitionSourceTopics }) =>
      sourceTopics.includes(topic) || repartitionSourceTopics.some(({ name }) => name === topic),
  )
  if (readers === undefined) return null
  if (readers.some(({ stateChangelogTopics }) => stateChangelogTopics.length > 0)) return true
  // Kafka Streams derives the count of a repartition topic from its input, unless the application has set it.
  return readers.some(({ repartitionSinkTopics }) => repartitionSinkTopics.length > 0) ? null : false
}
