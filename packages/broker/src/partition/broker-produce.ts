/** Writes a batch that this broker has built to a partition, wherever its leader is, with acks=all. */
import type { MetadataImage } from '@ottla/metadata'
import { errorName, ProtocolError, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { PromiseWaiter } from './leader/acknowledgements.ts'
import type { Partition } from './partition.ts'

const PRODUCE_MS_MAX = 5_000

export interface ProducingParts {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly partitions: { find(topicId: string, index: number): Partition | undefined }
  /** Connections to other brokers. */
  readonly lines: {
    send(
      brokerId: number,
      api: typeof Produce,
      request: RequestInputOf<typeof Produce>,
    ): Promise<ResponseOf<typeof Produce>>
  }
}

export interface OwnBatch {
  readonly topicId: string
  readonly name: string
  readonly index: number
  readonly records: Buffer
  /** How long to wait for the replicas. Default: 5 s. */
  readonly timeoutMs?: number
}

/** Makes one attempt. After a rejection, the batch may still be stored. */
export async function produceBatch(
  { image, brokerId, partitions, lines }: ProducingParts,
  { topicId, name, index, records, timeoutMs = PRODUCE_MS_MAX }: OwnBatch,
): Promise<void> {
  const leader = image().topicsById.get(topicId)?.partitions[index]?.leader ?? -1
  if (leader === brokerId) {
    const waiter = new PromiseWaiter()
    const appendRequest = {
      buffer: records,
      at: 0,
      end: records.length,
      acks: -1,
      timeoutMs,
      waiter,
    } as const
    const outcome = partitions.find(topicId, index)?.append(appendRequest)
    const result = outcome?.kind === 'storing' ? await outcome.result : outcome
    if (result?.kind !== 'appended') throw new ProtocolError(result?.error ?? 'NOT_LEADER_OR_FOLLOWER')
    await waiter.whenAcknowledged
    return
  }
  if (leader < 0) throw new ProtocolError('LEADER_NOT_AVAILABLE')
  const topicData = [{ name, topicId, partitionData: [{ index, records }] }]
  const { responses } = await lines.send(leader, Produce, { acks: -1, timeoutMs, topicData })
  const code = responses[0]!.partitionResponses[0]!.errorCode
  if (code !== 0) throw new ProtocolError(errorName(code))
}
