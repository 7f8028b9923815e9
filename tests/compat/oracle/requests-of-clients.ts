/** Requests that most scenarios use, as a simple client sends them. */

import { ZERO_UUID } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { call, type RequestStep, type StepOptions } from './scenario.ts'

export const TOPIC = 2
export const BROKER = 4

export interface WriteText {
  readonly topic?: string
  readonly index?: number
  readonly acks?: number
  readonly transactionalId?: string | null
}

/** Returns the topic id to use in a request. Only the scenario's own topics have an id. */
export function idOf(topic: string): string {
  return topic.startsWith('@') ? topic : ZERO_UUID
}

/** A produce request for one partition. Default: `@a-0`. */
export function write(records: Buffer | null, text: WriteText = {}, options: StepOptions = {}): RequestStep {
  const { topic = '@a', index = 0, acks = -1, transactionalId = null } = text
  const topicData = [{ name: topic, topicId: idOf(topic), partitionData: [{ index, records }] }]
  return call(Produce, { transactionalId, acks, timeoutMs: 5000, topicData }, options)
}

export interface ReadText {
  readonly topic?: string
  readonly index?: number
  readonly offset?: number
  readonly isolationLevel?: number
  readonly partitionMaxBytes?: number
}

/** A fetch request for one partition. It does not wait for records. */
export function read(text: ReadText = {}, options: StepOptions = {}): RequestStep {
  const { topic = '@a', index = 0, offset = 0, isolationLevel = 0, partitionMaxBytes = 1_000_000 } = text
  const partitions = [{ partition: index, fetchOffset: offset, partitionMaxBytes }]
  const topics = [{ topic, topicId: idOf(topic), partitions }]
  return call(Fetch, { maxWaitMs: 0, minBytes: 1, isolationLevel, topics }, options)
}

/** A ListOffsets request for one partition. */
export function offsetAt(timestamp: number, text: { topic?: string; isolationLevel?: number } = {}): RequestStep {
  const { topic = '@a', isolationLevel = 0 } = text
  const topics = [{ name: topic, partitions: [{ partitionIndex: 0, timestamp }] }]
  return call(ListOffsets, { replicaId: -1, isolationLevel, topics })
}

export function newProducer(): RequestStep {
  return call(InitProducerId, { transactionalId: null, transactionTimeoutMs: 60_000 })
}

/** A request that describes the given configs of a resource. */
export function settings(resource: { type?: number; name?: string; keys: readonly string[] }): RequestStep {
  const { type = TOPIC, name = '@a', keys } = resource
  const resources = [{ resourceType: type, resourceName: name, configurationKeys: [...keys] }]
  return call(DescribeConfigs, { resources, includeSynonyms: true })
}
