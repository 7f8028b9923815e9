/** Owns the question how far the mirrors of links to other clusters are. Each broker tells of the partitions that it leads. */

import type { ResponseOf } from '@ottla/protocol'
import { DescribeMirrors } from '@ottla/protocol/apis/10000-describe-mirrors.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, ask, errorOf } from './call.ts'

export type MirrorState = 'starting' | 'copying' | 'waiting' | 'failed' | 'ending' | 'ended'

const WORST_FIRST: readonly MirrorState[] = ['failed', 'waiting', 'starting', 'copying', 'ending', 'ended']

/** Of the partitions of a topic. */
export function worstState(mirrors: readonly MirrorDescription[]): MirrorState {
  return WORST_FIRST.find((state) => mirrors.some((mirror) => mirror.state === state)) ?? 'starting'
}

export interface MirrorDescription {
  readonly link: string
  readonly topic: string
  readonly partition: number
  readonly state: MirrorState
  /** Everything below is committed here. */
  readonly endOffset: number
  /** The end of the partition in the source cluster; −1 until that has answered. */
  readonly sourceOffset: number
  /** How long this copy has lacked a record of the source, in ms; −1 if that is not known. */
  readonly behindMs: number
  readonly error: string | null
}

/** By topic and partition. Partitions without a leader are missing. */
export async function describeMirrors(
  client: Client,
  { link = null, ...options }: AdminOptions & { readonly link?: string | null } = {},
): Promise<MirrorDescription[]> {
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const answers = await Promise.all(
    nodeIds.map(
      async (nodeId) => await ask(client, { api: DescribeMirrors, request: { link }, reads: true, nodeId }, options),
    ),
  )
  for (const { errorCode } of answers) {
    const error = errorOf('describe the mirrors', errorCode)
    if (error !== null) throw error
  }
  return answers
    .flatMap(({ mirrors }) => mirrors.map(toDescription))
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
}

function toDescription(row: ResponseOf<typeof DescribeMirrors>['mirrors'][number]): MirrorDescription {
  return { ...row, state: row.state as MirrorState }
}
