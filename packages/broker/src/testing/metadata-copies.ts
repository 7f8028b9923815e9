/**
 * For tests of the metadata's history: the documents of a small cluster after some commits.
 *
 * Commits are written as the ids of their terms, and a digit in an id is its timeline. So `a a b r1` is two commits of
 * one controller, one of the next, and a recovery.
 */
import {
  advanceHistory,
  applyToHistory,
  brokerKey,
  CLUSTER_KEY,
  encodeBroker,
  encodeCluster,
  encodeHold,
  encodePartitions,
  encodeTopic,
  HOLD_KEY,
  type Hold,
  NO_HISTORY,
  type PartitionImage,
  partitionsKey,
  topicKey,
} from '@ottla/metadata'
import { type Copy, copyOf } from '../cluster/history/metadata-copy.ts'

export const ORDERS_ID = 'AAAAAAAAAAAAAAAAAAAAAg'
/** The revision of each document in a copy. */
export const DOCUMENT_REVISION = 40
export const HOLD: Hold = { id: 'hold', reason: 'restored', isOverwritten: false }
export const NO_COPY = copyOf({ revision: 1, entries: [] })

export interface ClusterContent {
  readonly clusterId?: string
  /** Default: 1, 2 and 3. */
  readonly brokers?: readonly number[]
  /** The partitions of the topic `orders`. Default: one, as in `partition`. */
  readonly partitions?: readonly Partial<PartitionImage>[]
  readonly hold?: Hold
  readonly revisionOffset?: number
  readonly others?: { readonly [key: string]: string }
  /** The revision of the copy. Default: 100 plus the number of commits. */
  readonly revision?: number
}

export function partition(fields: Partial<PartitionImage> = {}): PartitionImage {
  return { index: 0, replicas: [1, 2, 3], isr: [1, 2, 3], leader: 1, leaderEpoch: 4, partitionEpoch: 7, ...fields }
}

export function brokerDocument(id: number, { hasListener = true } = {}): string {
  const listener = { name: 'PLAINTEXT', host: `host-${id}`, port: 9092, securityProtocol: 'PLAINTEXT' } as const
  const state = { rack: null, fenced: false, epoch: null, directories: [], lostData: false }
  return encodeBroker({ incarnation: `of-${id}`, listeners: hasListener ? [listener] : [], ...state })
}

export function documentsAfter(commits: string, content: ClusterContent = {}): { [key: string]: string } {
  const { clusterId = 'ours', brokers = [1, 2, 3], partitions = [{}], hold, revisionOffset = 0, others } = content
  const documents: { [key: string]: string } = {
    [CLUSTER_KEY]: encodeCluster(clusterId),
    ...Object.fromEntries(brokers.map((id) => [brokerKey(id), brokerDocument(id)])),
    [partitionsKey(ORDERS_ID, 0)]: encodePartitions(partitions.map(partition)),
    [topicKey(ORDERS_ID)]: encodeTopic({ name: 'orders', partitionCount: partitions.length, configs: new Map() }),
    ...(hold && { [HOLD_KEY]: encodeHold(hold) }),
    ...others,
  }
  let history = { ...NO_HISTORY, revisionOffset }
  for (const id of termIdsOf(commits)) {
    const { puts } = advanceHistory(history, { id, timeline: Number(id.slice(1)) })
    for (const { key, value } of puts) documents[key] = value
    const changes = puts.map((put) => ({ ...put, revision: DOCUMENT_REVISION }))
    history = applyToHistory(history, changes)
  }
  return documents
}

export function copyAfter(commits: string, content: ClusterContent = {}): Copy {
  const documents = Object.entries(documentsAfter(commits, content))
  const entries = documents.map(([key, value]) => ({ key, value, revision: DOCUMENT_REVISION }))
  return copyOf({ revision: content.revision ?? 100 + termIdsOf(commits).length, entries })
}

function termIdsOf(commits: string): string[] {
  return commits.match(/\w+/g) ?? []
}
