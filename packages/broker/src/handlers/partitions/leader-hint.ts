/**
 * Returns the current leader of a partition, and its endpoint, to clients that contacted the wrong broker (KIP-951).
 */
import { endpointOf, type MetadataImage, partitionOf, type Uuid } from '@ottla/metadata'
import type { BrokerParts } from '../request/broker-parts.ts'

export interface NodeEndpoint {
  nodeId: number
  host: string
  port: number
  rack: string | null
}

interface CurrentLeader {
  leaderId: number
  leaderEpoch: number
}

/** The leader hints for one response, taken from one image. */
export class LeaderHints {
  readonly #image: MetadataImage
  readonly #partitions: BrokerParts['partitions']
  readonly #listener: string
  readonly #leaders = new Set<number>()

  constructor(parts: Pick<BrokerParts, 'image' | 'partitions'>, listener: string) {
    this.#image = parts.image()
    this.#partitions = parts.partitions
    this.#listener = listener
  }

  /**
   * The leader of the partition; undefined if the image has no such partition, or still names this broker after its
   * followers have left.
   */
  of(topicId: Uuid, index: number): CurrentLeader | undefined {
    const partition = partitionOf(this.#image, topicId, index)
    if (partition === undefined || this.#partitions.find(topicId, index)?.leaderRole?.isAbandoned === true)
      return undefined
    const { leader: leaderId, leaderEpoch } = partition
    this.#leaders.add(leaderId)
    return { leaderId, leaderEpoch }
  }

  /** The endpoints of the leaders returned by `of`, limited to live brokers that expose the client's listener. */
  get endpoints(): NodeEndpoint[] {
    return [...this.#leaders].flatMap((nodeId) => {
      const broker = this.#image.brokers.get(nodeId)
      const endpoint = broker?.fenced === false && endpointOf(broker, this.#listener)
      return endpoint ? [{ nodeId, host: endpoint.host, port: endpoint.port, rack: broker.rack }] : []
    })
  }
}
