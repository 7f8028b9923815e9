/**
 * The admin client. Each operation is a function of the client, which this file connects, retries and converts the
 * errors of.
 */
import { type Client, unlessAborted } from '@ottla/client'
import type * as Api from '../../../types/index.js'
import type { Connection } from '../connection.ts'
import { mappedError } from '../error-mapping.ts'
import { KafkaJSConnectionError, KafkaJSProtocolError, KafkaJSRequestTimeoutError } from '../errors.ts'
import { createAcls, deleteAcls, describeAcls } from './acls.ts'
import { alterConfigs, describeConfigs } from './configs.ts'
import * as groups from './groups.ts'
import * as topics from './topics.ts'

type Operation<Args extends unknown[], Result> = (client: Client, ...args: Args) => Promise<Result>

/** After a timeout of these requests, the client tries another broker. */
const CONNECTING = /^(ApiVersions|Sasl)/

export function createAdmin(connection: Connection): Api.Admin {
  // A timeout fails the calls in progress. The client is closed, because it would otherwise repeat their changes after
  // they have failed.
  connection.observer = ({ stage, apiName, broker, correlationId }) => {
    if (stage !== 'timed-out' || connection.current === null || CONNECTING.test(apiName)) return
    const message = `No response to ${apiName} from ${broker} in ${connection.requestTimeoutMs} ms`
    void connection.close(new KafkaJSRequestTimeoutError(message, { broker, correlationId }))
  }
  // The client would retry a call until its timeout.
  if (connection.retry.retries === 0)
    connection.onUnreachable = (error) => void connection.close(connection.retry.exhausted(mappedError(error)))
  const retrying =
    (canRetry: (error: unknown) => boolean) =>
    <Args extends unknown[], Result>(operation: Operation<Args, Result>) =>
    (...args: Args): Promise<Result> =>
      connection.calls.during(async () => {
        const { retry, closing: signal } = connection
        const client = await connection.client()
        return await retry.run(() => unlessAborted(operation(client, ...args), signal), { canRetry, signal })
      })
  const isUnsent = (error: unknown): boolean =>
    error instanceof KafkaJSConnectionError && error.name === 'KafkaJSConnectionError'
  const isMissing = (error: unknown): boolean =>
    error instanceof KafkaJSProtocolError && error.type === 'UNKNOWN_TOPIC_OR_PARTITION'
  // The client itself retries what is safe to send twice. Only a request that has reached no broker is retried here.
  const call = retrying(isUnsent)
  const awaitingTopic = retrying((error) => isUnsent(error) || isMissing(error))
  return {
    ...connection.commonMembers<Api.AdminEvents>(),
    connect: () => connection.connect(),
    disconnect: () => connection.disconnect(),
    describeCluster: call(topics.describeCluster),
    listTopics: call(topics.listTopics),
    fetchTopicMetadata: call(topics.fetchTopicMetadata),
    createTopics: call(topics.createTopics),
    createPartitions: call(topics.createPartitions),
    // A missing topic is reported as in kafkajs, but without its retries, which could delete a new topic of the same
    // name.
    deleteTopics: (change) =>
      call(topics.deleteTopics)(change).catch((error: unknown) => {
        throw isMissing(error) ? connection.retry.exhausted(error) : error
      }),
    deleteTopicRecords: call(topics.deleteTopicRecords),
    fetchTopicOffsets: awaitingTopic(topics.fetchTopicOffsets),
    fetchTopicOffsetsByTimestamp: awaitingTopic(topics.fetchTopicOffsetsByTimestamp),
    alterPartitionReassignments: call(topics.alterPartitionReassignments),
    listPartitionReassignments: call(topics.listPartitionReassignments),
    listGroups: call(groups.listGroups),
    describeGroups: call(groups.describeGroups),
    deleteGroups: call(groups.deleteGroups),
    fetchOffsets: call(groups.fetchOffsets),
    setOffsets: call(groups.setOffsets),
    resetOffsets: call(groups.resetOffsets),
    describeConfigs: call(describeConfigs),
    alterConfigs: call(alterConfigs),
    createAcls: call(createAcls),
    describeAcls: call(describeAcls),
    deleteAcls: call(deleteAcls),
  }
}
