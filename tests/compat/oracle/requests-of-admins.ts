/** Requests that create, describe and delete topics, for scenarios. */

import { type RequestInputOf, ZERO_UUID } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { call, type RequestStep } from './scenario.ts'

export type NewTopic = RequestInputOf<typeof CreateTopics>['topics'][number]

export const create = (
  topics: readonly Partial<NewTopic>[],
  request: { validateOnly?: boolean; timeoutMs?: number } = {},
): RequestStep =>
  call(CreateTopics, {
    topics: topics.map((topic) => ({
      name: '@a',
      numPartitions: 1,
      replicationFactor: 1,
      assignments: [],
      configs: [],
      ...topic,
    })),
    timeoutMs: 5000,
    ...request,
  })

export const remove = (names: readonly string[], timeoutMs = 5000): RequestStep =>
  call(DeleteTopics, ({ version }) => ({
    timeoutMs,
    topicNames: [...names],
    topics: version < 6 ? [] : names.map((name) => ({ name, topicId: ZERO_UUID })),
  }))

/** Deletes topics with a fixed request version, regardless of the API that the scenario tests. */
export const removed = (names: readonly string[]): RequestStep =>
  call(DeleteTopics, { topicNames: [...names], timeoutMs: 5000 }, { version: 5 })

export const metadataOf = (names: readonly string[]): RequestStep =>
  call(
    Metadata,
    { topics: names.map((name) => ({ name, topicId: ZERO_UUID })), allowAutoTopicCreation: false },
    { version: 12 },
  )

export const grown = (name: string, count: number): RequestStep =>
  call(CreatePartitions, { topics: [{ name, count, assignments: null }], timeoutMs: 5000, validateOnly: false })
