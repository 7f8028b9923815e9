/** Describes the progress of mirror topics. Each broker reports the partitions that it leads. */

import type { ResponseOf } from '@ottla/protocol'
import { DescribeMirrors } from '@ottla/protocol/apis/10000-describe-mirrors.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

export type MirrorState = 'starting' | 'copying' | 'waiting' | 'failed' | 'ending' | 'ended'

const WORST_FIRST: readonly MirrorState[] = ['failed', 'waiting', 'starting', 'copying', 'ending', 'ended']

/** Returns the worst state among the partitions of a topic. */
export function worstState(mirrors: readonly MirrorDescription[]): MirrorState {
  return WORST_FIRST.find((state) => mirrors.some((mirror) => mirror.state === state)) ?? 'starting'
}

/** The total lag of the mirrors in offsets, or null if it is unknown. A failed mirror does not learn of new records. */
export function totalLag(mirrors: readonly MirrorDescription[]): number | null {
  if (mirrors.some(({ sourceOffset, state }) => sourceOffset < 0 || state === 'failed')) return null
  return mirrors.reduce((sum, { sourceOffset, endOffset }) => sum + Math.max(0, sourceOffset - endOffset), 0)
}

export interface MirrorDescription {
  readonly link: string
  readonly topic: string
  readonly partition: number
  readonly state: MirrorState
  /** All records below this offset are committed in this cluster. */
  readonly endOffset: number
  /** The end offset of the partition when the source cluster last responded, or −1 until it has responded. */
  readonly sourceOffset: number
  /** How long the mirror has lagged behind the source or has been failing, in ms, or −1 if unknown. */
  readonly behindMs: number
  readonly error: string | null
}

/** Describes the mirror partitions, sorted by topic and partition. Omits partitions without a leader. */
export async function describeMirrors(
  client: Client,
  { link = null, ...options }: AdminOptions & { readonly link?: string | null } = {},
): Promise<MirrorDescription[]> {
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const responses = await Promise.all(
    nodeIds.map(
      async (nodeId) =>
        await adminRequest(client, { api: DescribeMirrors, request: { link }, reads: true, nodeId }, options),
    ),
  )
  for (const { errorCode } of responses) {
    const error = errorOf('describe the mirrors', errorCode)
    if (error !== null) throw error
  }
  return responses
    .flatMap(({ mirrors }) => mirrors.map(toDescription))
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
}

function toDescription(row: ResponseOf<typeof DescribeMirrors>['mirrors'][number]): MirrorDescription {
  return { ...row, state: row.state as MirrorState }
}
