/** kafka-broker-api-versions.sh. */
import { describeCluster, errorOf } from '@ottla/client/admin'
import type { ResponseOf } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { print } from '../context.ts'
import { throwFirst } from '../exit-codes.ts'
import { CONNECTION_OPTIONS, connect } from './connection.ts'
import { reasonOf } from './java-text.ts'
import { defineScript } from './script.ts'

/** The names of the APIs of Kafka's brokers, by key. A hyphen stands for a key that they do not serve. */
const API_NAMES: readonly string[] = `
  Produce Fetch ListOffsets Metadata - - - - OffsetCommit OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup
  SyncGroup DescribeGroups ListGroups SaslHandshake ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
  OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit DescribeAcls CreateAcls
  DeleteAcls DescribeConfigs AlterConfigs AlterReplicaLogDirs DescribeLogDirs SaslAuthenticate CreatePartitions
  CreateDelegationToken RenewDelegationToken ExpireDelegationToken DescribeDelegationToken DeleteGroups ElectLeaders
  IncrementalAlterConfigs AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeClientQuotas
  AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials - - - DescribeQuorum - UpdateFeatures - -
  DescribeCluster DescribeProducers - - UnregisterBroker DescribeTransactions ListTransactions - ConsumerGroupHeartbeat
  ConsumerGroupDescribe - GetTelemetrySubscriptions PushTelemetry - ListConfigResources DescribeTopicPartitions
  ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge AddRaftVoter RemoveRaftVoter - InitializeShareGroupState
  ReadShareGroupState WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary StreamsGroupHeartbeat
  StreamsGroupDescribe DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets
  StreamsGroupTopologyDescriptionUpdate UnregisterController`
  .trim()
  .split(/\s+/)

const BROKER_MS_MAX = 5000

/**
 * As in Kafka, it succeeds if the bootstrap server responds, even if an advertised address cannot be reached from here.
 */
export const apiVersions = defineScript(CONNECTION_OPTIONS, async (context, options) => {
  const { signal } = context
  await using client = await connect(context, options)
  for (const { nodeId, host, port, rack } of (await describeCluster(client, { signal })).brokers) {
    const text = await client.connections
      .to(nodeId, 'main', { signal })
      .then((connection) => connection.request(ApiVersions, {}, { versionMax: 2, timeoutMs: BROKER_MS_MAX, signal }))
      .then(versionsText)
      .catch((error) => `ERROR: ${reasonOf(error)}`)
    signal.throwIfAborted()
    await print(context, `${host}:${port} (id: ${nodeId} rack: ${rack} isFenced: false) -> ${text}\n`)
  }
})

function versionsText({ errorCode, apiKeys }: ResponseOf<typeof ApiVersions>): string {
  throwFirst([errorOf('list the API versions', errorCode)])
  const lines = new Map(API_NAMES.flatMap((name, key) => (name === '-' ? [] : [[key, `${name}(${key}): UNSUPPORTED`]])))
  for (const { apiKey, minVersion, maxVersion } of apiKeys) {
    const range = `(${apiKey}): ${minVersion === maxVersion ? minVersion : `${minVersion} to ${maxVersion}`}`
    if (lines.has(apiKey)) lines.set(apiKey, `${API_NAMES[apiKey]}${range} [usable: ${maxVersion}]`)
  }
  return `(\n\t${[...lines.values()].join(',\n\t')}\n)`
}
