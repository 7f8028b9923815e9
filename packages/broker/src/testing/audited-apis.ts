/** For tests: a cluster with an audit trail, and one successful request for each administrative API. */
import assert from 'node:assert/strict'
import { NodeNetwork } from '@ottla/base/network'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { BrokerConnection } from '@ottla/client/connection'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import type { AnyApi, RequestInputOf } from '@ottla/protocol'
import { TrustClock } from '@ottla/protocol/apis/10013-trust-clock.ts'
import { Broker } from '../broker.ts'
import type { Settings } from './broker-fixture.ts'
import { loadedApis } from './loaded-apis.ts'
import { minimalRequest } from './minimal-requests.ts'

export const SECRET = 'do-not-show-this'

export const SECURED: Settings = {
  'audit.enable': 'true',
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': `PlainLoginModule required user_root="${SECRET}" user_ann="${SECRET}";`,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:root',
  'delegation.token.secret.key': SECRET,
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
}

export function saslOf(username: string, password = SECRET) {
  return { mechanism: 'plain', username, password } as const
}

export class AuditedCluster extends AsyncDisposableStack {
  readonly store = new MemoryStore()
  readonly logger = new MemoryLogger()

  async start(id: number, settings: Settings = SECURED): Promise<Broker> {
    const ports = { openStore: async () => new StoreView(this.store), logger: this.logger }
    const options = { settings: { ...settings, 'node.id': `${id}` }, ...('listeners' in settings ? {} : { port: 0 }) }
    return this.use(await Broker.start({ storage: 'memory', ...options, ports }))
  }

  async client({ bootstrap }: Broker, user?: string): Promise<Client> {
    return this.use(await openClient({ bootstrap, ...(user && { sasl: saslOf(user) }) }))
  }

  async connect({ port }: Broker, sasl?: ReturnType<typeof saslOf>, clientId = 'tool'): Promise<BrokerConnection> {
    const ports = { network: new NodeNetwork(), clock: systemClock, timers: systemTimers }
    return this.use(await BrokerConnection.open({ ...ports, host: '127.0.0.1', port, clientId, ...(sasl && { sasl }) }))
  }
}

interface State {
  /** The secret of the last delegation token. */
  hmac: Buffer
  readonly bootstrap: string
}

type Step = readonly [api: string, line: string, request?: (state: State) => object]

const configs = (resourceType: number, resourceName: string, values: Record<string, string>) => ({
  resources: [
    {
      resourceType,
      resourceName,
      configs: Object.entries(values).map(([name, value]) => ({ name, value, configOperation: 0 })),
    },
  ],
  validateOnly: false,
})
const ACL = { resourceType: 2, resourceName: 't', principal: 'User:bob', host: '*', operation: 3, permissionType: 3 }
const SCRAM = {
  name: 'bob',
  mechanism: 1,
  iterations: 4096,
  salt: Buffer.from(SECRET),
  saltedPassword: Buffer.alloc(32, SECRET),
}
const JAAS = `PlainLoginModule required username="u" password="${SECRET}";`
const LINK = { 'security.protocol': 'SASL_PLAINTEXT', 'sasl.mechanism': 'PLAIN', 'sasl.jaas.config': JAAS }
const NO_TOPIC = 'group g UNKNOWN_TOPIC_OR_PARTITION'

/**
 * The requests in order, each with the event that it must leave on a single broker. A step without a request uses
 * `minimalRequest`. Some need more of a cluster to succeed, and show their error.
 */
export const ADMINISTRATIVE: readonly Step[] = [
  ['CreateTopics', 'CreateTopics topic t Success'],
  [
    'Metadata',
    'AutoCreateTopics topic auto Success',
    () => ({ topics: [{ name: 'auto' }], allowAutoTopicCreation: true }),
  ],
  [
    'CreatePartitions',
    'CreatePartitions topic t Success',
    () => ({ topics: [{ name: 't', count: 3, assignments: null }], timeoutMs: 9000, validateOnly: false }),
  ],
  ['AlterConfigs', 'AlterConfigs topic t Success', () => configs(2, 't', { 'retention.ms': '5000' })],
  [
    'IncrementalAlterConfigs',
    'IncrementalAlterConfigs broker <default> Success',
    () => configs(4, '', { 'log.retention.ms': '1' }),
  ],
  [
    'IncrementalAlterConfigs',
    'IncrementalAlterConfigs broker-logger 1 INVALID_CONFIG',
    () => configs(8, '1', { root: 'WARN' }),
  ],
  [
    'IncrementalAlterConfigs',
    'IncrementalAlterConfigs link self Success',
    ({ bootstrap }) => configs(120, 'self', { ...LINK, 'bootstrap.servers': bootstrap }),
  ],
  ['CreateAcls', 'CreateAcls acl topic:t Success', () => ({ creations: [ACL] })],
  ['DeleteAcls', 'DeleteAcls acl topic:t Success'],
  ['AlterClientQuotas', 'AlterClientQuotas quota user=a Success'],
  [
    'AlterUserScramCredentials',
    'AlterUserScramCredentials user bob Success',
    () => ({ deletions: [], upsertions: [SCRAM] }),
  ],
  [
    'CreateDelegationToken',
    'CreateDelegationToken delegation-token User:root Success',
    () => ({ ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }),
  ],
  [
    'RenewDelegationToken',
    'RenewDelegationToken delegation-token User:root Success',
    ({ hmac }) => ({ hmac, renewPeriodMs: -1 }),
  ],
  [
    'ExpireDelegationToken',
    'ExpireDelegationToken delegation-token User:root Success',
    ({ hmac }) => ({ hmac, expiryTimePeriodMs: -1 }),
  ],
  ['UpdateFeatures', 'UpdateFeatures feature group.version Success'],
  [
    'ElectLeaders',
    'ElectLeaders topic none UNKNOWN_TOPIC_OR_PARTITION',
    () => ({ topicPartitions: [{ topic: 'none', partitions: [0] }] }),
  ],
  [
    'AlterPartitionReassignments',
    'AlterPartitionReassignments topic t Success',
    () => ({ topics: [{ name: 't', partitions: [{ partitionIndex: 0, replicas: [1] }] }] }),
  ],
  ['AlterReplicaLogDirs', 'AlterReplicaLogDirs topic t LOG_DIR_NOT_FOUND'],
  ['UnregisterBroker', 'UnregisterBroker broker 9 BROKER_ID_NOT_REGISTERED'],
  ['DeleteRecords', 'DeleteRecords topic t Success'],
  ['WriteTxnMarkers', 'WriteTxnMarkers topic t Success'],
  ['OffsetCommit', 'OffsetCommit group g Success'],
  [
    'LeaveGroup',
    'LeaveGroup group g UNKNOWN_MEMBER_ID',
    () => ({ groupId: 'g', members: [{ memberId: '', groupInstanceId: 'pod-1' }] }),
  ],
  ['OffsetDelete', 'OffsetDelete group g Success'],
  ['DeleteGroups', 'DeleteGroups group g Success'],
  ['AlterShareGroupOffsets', 'AlterShareGroupOffsets group g Success'],
  ['DeleteShareGroupOffsets', 'DeleteShareGroupOffsets group g Success'],
  ['InitializeShareGroupState', `InitializeShareGroupState ${NO_TOPIC}`],
  ['WriteShareGroupState', 'WriteShareGroupState group g INVALID_REQUEST'],
  ['DeleteShareGroupState', `DeleteShareGroupState ${NO_TOPIC}`],
  ['TrustClock', 'TrustClock broker 1 Success'],
  ['RemoveStrays', 'RemoveStrays broker 1 Success'],
  [
    'DeleteTopics',
    'DeleteTopics topic t Success',
    () => ({ topics: [{ name: 't', topicId: 'AAAAAAAAAAAAAAAAAAAAAA' }], timeoutMs: 9000 }),
  ],
]

/** Sends the steps of `ADMINISTRATIVE`. The group g must have a coordinator. */
export async function administer({ bootstrap }: Broker, connection: BrokerConnection): Promise<void> {
  const apis = [...(await loadedApis()).map(({ api }) => api), TrustClock]
  const state: State = { hmac: Buffer.alloc(0), bootstrap }
  for (const [name, , request] of ADMINISTRATIVE) {
    const api = apis.find((one) => one.name === name)
    assert.ok(api !== undefined, name)
    // Later versions of OffsetCommit need the id of the topic.
    const version = name === 'OffsetCommit' ? 9 : api.versions[1]
    const value = (request?.(state) ?? minimalRequest(api.key, version)) as RequestInputOf<AnyApi>
    const response = await connection.requestAt(api, version, { value, timeoutMs: 60_000 })
    if ('hmac' in response) state.hmac = Buffer.from(response['hmac'] as Buffer)
  }
}
