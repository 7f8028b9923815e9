/**
 * Finds the partitions whose leader cannot serve them. If the log of a sole replica is offline, the cluster's metadata
 * still names its broker as the leader, and only that broker reports that there is none.
 */
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest } from './call.ts'

/** Returns the partitions that this broker reports without a leader. */
export async function listLeaderless(
  client: Client,
  nodeId: number,
  options: AdminOptions = {},
): Promise<{ readonly topic: string; readonly partition: number }[]> {
  const request = { topics: null, allowAutoTopicCreation: false }
  const { topics } = await adminRequest(client, { api: Metadata, request, reads: true, nodeId, versionMin: 1 }, options)
  return topics.flatMap(({ name, topicId, partitions }) =>
    partitions
      .filter(({ leaderId }) => leaderId < 0)
      .map(({ partitionIndex: partition }) => ({ topic: name ?? topicId, partition })),
  )
}
