/** Tries the oldest and the newest version of each API with the users of docs/reference/permissions.md. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { openClient } from '@ottla/client'
import { createAcls } from '@ottla/client/admin'
import { type AnyApi, errorName, type RequestInputOf, ZERO_UUID } from '@ottla/protocol'
import { TrustClock } from '@ottla/protocol/apis/10013-trust-clock.ts'
import { DescribeClock } from '@ottla/protocol/apis/10021-describe-clock.ts'
import { type PermissionRow, PermissionTable } from '../../../../tests/support/permission-table.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { Broker } from '../broker.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { loadedApis } from '../testing/loaded-apis.ts'
import { minimalRequest } from '../testing/minimal-requests.ts'
import { RawClient } from '../testing/raw-client.ts'

const TABLE = new PermissionTable('Kafka APIs')
const APIS: readonly AnyApi[] = [...(await loadedApis()).map(({ api }) => api), TrustClock, DescribeClock]

interface Case {
  /** Each entry replaces fields of the minimal request. */
  readonly fields?: readonly object[] | ((version: number) => object)
  readonly versions?: readonly number[]
  /** What a filtered response contains only for an allowed user. */
  readonly shows?: string
}

const resources = (name: string, ...types: number[]): Case => ({
  fields: types.map((resourceType) => ({
    resources: [{ resourceType, resourceName: name, configurationKeys: [], configs: [] }],
  })),
})
const produced = (records: Buffer) => [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
const shared = (...acknowledgementBatches: object[]) => [
  { topicId: ZERO_UUID, partitions: [{ partitionIndex: 0, acknowledgementBatches }] },
]
const SUBTOPOLOGY = {
  subtopologyId: '0',
  sourceTopics: ['t'],
  sourceTopicRegex: [],
  stateChangelogTopics: [],
  repartitionSinkTopics: [],
  repartitionSourceTopics: [],
  copartitionGroups: [],
}
const NEW_TOPIC = { name: 't', numPartitions: 1, replicationFactor: 1, assignments: [] }
const TRANSACTIONAL = batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true })

/** By the row's variant, or else by its API. */
const CASES: Readonly<Record<string, Case>> = {
  Produce: { fields: [{ topicData: produced(batchOf()) }], versions: [3, 13] },
  'in a transaction': { fields: [{ transactionalId: 'x', topicData: produced(TRANSACTIONAL) }], versions: [3, 13] },
  'of a follower': {
    fields: (version) => (version < 15 ? { replicaId: 2 } : { replicaState: { replicaId: 2, replicaEpoch: 0 } }),
  },
  'of all topics': { fields: (version) => ({ topics: version === 0 ? [] : null }), shows: "name: 't'" },
  'of a mirror or an attached topic': {
    fields: ['mirror.link', 'attach.objects'].map((name) => ({
      topics: [{ ...NEW_TOPIC, configs: [{ name, value: 'l' }] }],
    })),
  },
  DeleteTopics: {
    fields: (version) => (version < 6 ? { topicNames: ['t'] } : { topics: [{ name: null, topicId: ZERO_UUID }] }),
  },
  'of a transaction': { fields: [{ keyType: 1, coordinatorKeys: ['x'] }], versions: [6] },
  'of a transactional id': { fields: [{ isTransactional: true, names: ['x'] }] },
  'of a share partition': { fields: [{ keyType: 2, coordinatorKeys: [`g:${ZERO_UUID}:0`] }], versions: [6] },
  ListGroups: { shows: "groupId: 'g'" },
  ConsumerGroupHeartbeat: { fields: [{ subscribedTopicNames: ['t'] }] },
  ShareGroupHeartbeat: { fields: [{ subscribedTopicNames: ['t'] }] },
  StreamsGroupHeartbeat: { fields: [{ topology: { epoch: 0, subtopologies: [SUBTOPOLOGY] } }] },
  ShareFetch: { fields: [{ shareSessionEpoch: 0, topics: shared() }] },
  ShareAcknowledge: { fields: [{ topics: shared({ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }) }] },
  'with a transactional id': { fields: [{ transactionalId: 'x' }] },
  'for a two-phase commit': { fields: [{ transactionalId: 'x', enable2Pc: true }], versions: [6] },
  TxnOffsetCommit: { fields: [{ topics: minimalRequest(8, 10)['topics'] }] },
  // Earlier versions have no field for the error.
  DescribeLogDirs: { versions: [3] },
  AddPartitionsToTxn: { versions: [0, 3] },
  'of a broker': { versions: [4, 5] },
  ListTransactions: { shows: "transactionalId: 'x'" },
  'of a topic': resources('t', 2),
  'of a group': resources('g', 32),
  'of another resource': resources('1', 4, 16, 120),
  DeleteAcls: { fields: [{ filters: [{ ...minimalRequest(29, 1), principalFilter: 'User:a' }] }] },
  'of the caller': { fields: [{ principal: null }] },
  'of a proposed link': { fields: [{ proposed: [{ name: 'unknown', value: '' }] }], versions: [1] },
  CreateDelegationToken: { fields: [{ ownerPrincipalType: null, ownerPrincipalName: null }], versions: [3] },
  'for another owner': { fields: [{ ownerPrincipalType: 'User', ownerPrincipalName: 'admin' }], versions: [3] },
  'of other owners': { shows: "principalName: 'admin'" },
}

function errorsIn(value: unknown): string[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return []
  return Object.entries(value).flatMap(([name, field]) =>
    /^(partitionE|e)rrorCode$/.test(name) && field !== 0 ? errorName(field) : errorsIn(field),
  )
}

class Users extends DisposableStack {
  readonly #clients = new Map<string, RawClient>()
  readonly #port: number
  /** The id of the topic `t`, which replaces ZERO_UUID in requests. */
  #topicId = ZERO_UUID

  constructor(port: number) {
    super()
    this.#port = port
  }

  async send(user: string, [name, version]: readonly [string, number], fields: object = {}) {
    const api = APIS.find((one) => one.name === name)!
    const request = { ...minimalRequest(api.key, version, { topics: true }), ...fields }
    // A second handshake would begin a re-authentication.
    const client = name.startsWith('Sasl') ? await this.#connect() : await this.#clientOf(user)
    if (name === 'SaslAuthenticate') return await this.#authenticate(client, user)
    return await client.request(api, version, this.#withTopicId(request) as RequestInputOf<AnyApi>)
  }

  /** Creates what the request needs, because an earlier one may have deleted or used it. */
  async prepare(name: string): Promise<void> {
    const succeed = (api: readonly [string, number], fields?: object) =>
      waitUntil(`${api[0]} succeeds`, async () => errorsIn(await this.send('admin', api, fields)).length === 0)
    if (this.#topicId === ZERO_UUID) {
      const { topics } = await this.send('admin', ['CreateTopics', 7])
      this.#topicId = (topics as { topicId: string }[])[0]!.topicId
    }
    if (name === 'ShareAcknowledge') await succeed(['ShareFetch', 1], { shareSessionEpoch: 0 })
    const isOfShareGroup = name.endsWith('ShareGroupOffsets')
    if (isOfShareGroup || name === 'ListGroups' || name === 'OffsetDelete') {
      await this.send('admin', ['DeleteGroups', 2])
      await succeed(isOfShareGroup ? ['AlterShareGroupOffsets', 0] : ['OffsetCommit', 8])
    }
    if (name === 'ListTransactions') await succeed(['InitProducerId', 4], { transactionalId: 'x' })
  }

  forgetTopic(): void {
    this.#topicId = ZERO_UUID
  }

  async #connect(): Promise<RawClient> {
    return this.use(await RawClient.connect(this.#port))
  }

  async #clientOf(user: string): Promise<RawClient> {
    if (!this.#clients.has(user))
      await this.#authenticate(this.#clients.set(user, await this.#connect()).get(user)!, user)
    return this.#clients.get(user)!
  }

  async #authenticate(client: RawClient, user: string) {
    const [handshake, authenticate] = [17, 36].map((key) => APIS.find((api) => api.key === key)!)
    await client.request(handshake!, 1, { mechanism: 'PLAIN' })
    return await client.request(authenticate!, 2, { authBytes: Buffer.from(`\0${user}\0${user}`) })
  }

  #withTopicId(value: unknown): unknown {
    if (value === ZERO_UUID) return this.#topicId
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
    if (Array.isArray(value)) return value.map((item) => this.#withTopicId(item))
    return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, this.#withTopicId(item)]))
  }
}

async function* mismatchesOf({ name, variant, isFiltered, trials }: PermissionRow, users: Users) {
  const api = APIS.find((one) => one.name === name)!
  const { fields = [{}], versions = api.versions, shows } = CASES[variant || name] ?? {}
  assert.equal(shows !== undefined, isFiltered, name)
  for (const version of new Set(versions)) {
    for (const replaced of typeof fields === 'function' ? [fields(version)] : fields) {
      for (const { title, user, isAllowed } of trials) {
        await users.prepare(name)
        const response = await users.send(user, [name, version], replaced)
        const errors = errorsIn(response)
        if (name === 'DeleteTopics' && errors.length === 0) users.forgetTopic()
        const isServed = isFiltered ? inspect(response).includes(shows!) : !/AUTHORIZATION_FAILED/.test(errors.join())
        if (isServed !== isAllowed) yield `${name} ${version} ${variant} ${title}: ${errors}`
      }
    }
  }
}

test('the table of permissions has every API', () => {
  const keys = readdirSync(import.meta.dirname).flatMap((file) => /^\d+/.exec(file) ?? [])
  const ofFiles = keys.map((key) => APIS.find((api) => api.key === Number(key))?.name ?? key)
  TABLE.assertLists([...APIS.map(({ name }) => name), ...ofFiles])
})

test('each API needs the permissions in the table, and no others', async () => {
  const settings = {
    ...TABLE.brokerSettings,
    'delegation.token.secret.key': 'secret',
    'transaction.two.phase.commit.enable': 'true',
    'unstable.api.versions.enable': 'true',
  }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  const sasl = { mechanism: 'PLAIN', username: 'admin', password: 'admin' } as const
  await using admin = await openClient({ bootstrap: broker.bootstrap, sasl })
  await createAcls(admin, TABLE.acls)
  using users = new Users(broker.port)
  const mismatches: string[] = []
  for (const row of TABLE.rows) mismatches.push(...(await Array.fromAsync(mismatchesOf(row, users))))
  assert.deepEqual(mismatches, [])
})
