/**
 * The identity of a broker's own work, on three brokers whose inter-broker user has no ACLs and is no super user. Time
 * is simulated. `npm run interop -- secured-parts` tests each part that acts by itself, with real processes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, openClient } from '@ottla/client'
import { createAcls, createTopics, incrementalAlterConfigs, listAcls } from '@ottla/client/admin'
import { imageOf, type MetadataImage } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { encodeCall } from '../cluster/commands/forwarded-call.ts'
import { introduction } from '../cluster/commands/introduction.ts'
import { BrokerFixture, NOW_MS } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
// Simulated time does not wait for a lazily loaded module.
import '../link/links.ts'

const IDLE_MS = 3000
const NOTHING = Buffer.alloc(0)
const AUTHORIZER = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }
const SECURED = {
  ...AUTHORIZER,
  'super.users': 'User:admin',
  'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
  'inter.broker.listener.name': 'PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN',
  'sasl.mechanism.inter.broker.protocol': 'PLAIN',
  'listener.name.plaintext.plain.sasl.jaas.config':
    'PlainLoginModule required username="broker" password="secret" user_broker="secret" user_admin="secret" "user_Broker:2"="secret";',
  'connections.max.idle.ms': String(IDLE_MS),
  'offsets.topic.num.partitions': '1',
}

class SecuredCluster implements AsyncDisposable {
  readonly time = new FakeTime({ wallMs: NOW_MS })
  readonly #network = new MemoryNetwork({ timers: this.time })
  readonly #store = new MemoryStore()
  readonly #stack = new AsyncDisposableStack()
  readonly #brokers: BrokerFixture[] = []

  /** Broker 1 starts first, and so becomes the controller. */
  static async start(): Promise<SecuredCluster> {
    const cluster = new SecuredCluster()
    for (const id of [1, 2, 3]) {
      const settings = { ...SECURED, 'node.id': String(id) }
      cluster.#brokers.push(await cluster.startBroker(`broker${id}`, { settings, store: cluster.#store, seed: id }))
    }
    assert.equal((await cluster.image()).controllerId, 1)
    return cluster
  }

  async startBroker(host: string, options: Parameters<typeof BrokerFixture.start>[0] = {}): Promise<BrokerFixture> {
    const settings = { 'advertised.listeners': `PLAINTEXT://${host}:9092`, ...options.settings }
    return this.#stack.use(
      await BrokerFixture.start({ ...options, settings, host, time: this.time, network: this.#network }),
    )
  }

  async image(): Promise<MetadataImage> {
    return imageOf(await this.#store.read(''))
  }

  async client(host: string, username?: string): Promise<Client> {
    const { time } = this
    const ports = { network: this.#network.join('client'), clock: time, timers: time, random: seededRandom(3) }
    const sasl = username === undefined ? {} : { sasl: { mechanism: 'PLAIN', username, password: 'secret' } as const }
    const client = await time.until(openClient({ bootstrap: `${host}:9092`, ports, ...sasl }))
    this.#stack.defer(() => time.until(client[Symbol.asyncDispose]()))
    return client
  }

  async logIn(brokerId: number, username: string): Promise<RawClient> {
    const client = await this.#brokers[brokerId - 1]!.connect({ allowsDelay: true })
    await this.time.until(client.request(SaslHandshake, 1, { mechanism: 'PLAIN' }))
    const authBytes = Buffer.from(`\0${username}\0secret`)
    assert.equal((await this.time.until(client.request(SaslAuthenticate, 1, { authBytes }))).errorCode, 0)
    return client
  }

  async envelope(client: RawClient, fields: { requestData?: Buffer; requestPrincipal?: Buffer }): Promise<string> {
    const request = { requestData: NOTHING, requestPrincipal: null, clientHostAddress: NOTHING, ...fields }
    return errorName((await this.time.until(client.request(Envelope, 0, request))).errorCode)
  }

  async createTopic(client: RawClient, name: string): Promise<string> {
    const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
    const reply = await this.time.until(client.request(CreateTopics, 7, { topics, timeoutMs: 2000 }))
    return errorName(reply.topics[0]!.errorCode)
  }

  async reach(what: string, isReached: (image: MetadataImage) => boolean): Promise<void> {
    for (let rounds = 0; !isReached(await this.image()); rounds++) {
      assert.ok(rounds < 100, `Timed out waiting for ${what}`)
      await this.time.run(200)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

test('a broker needs no ACL for a command that it sends to a broker other than the controller', async () => {
  await using cluster = await SecuredCluster.start()
  using peer = await cluster.logIn(2, 'broker')
  const requestPrincipal = introduction(await cluster.image(), { from: 3, to: 2 })!
  assert.equal(await cluster.envelope(peer, { requestPrincipal }), 'NONE')
  assert.equal(await cluster.createTopic(peer, 'own'), 'NONE')
})

test('a client cannot pass for a broker with its password, its name, a wrong proof or a forwarded command', async () => {
  await using cluster = await SecuredCluster.start()
  const image = await cluster.image()
  const guessed = new Map(image.brokers).set(3, { ...image.brokers.get(3)!, incarnation: 'guessed' })
  const topic = { name: 'forged', partitionCount: 1, replicationFactor: 1, assignments: [], configs: [] }
  const requestData = encodeCall({ method: 'createTopics', args: [[topic], { validateOnly: false }] })
  for (const to of [1, 2]) {
    for (const user of ['broker', 'Broker:2']) {
      using client = await cluster.logIn(to, user)
      const forged = introduction({ brokers: guessed }, { from: 3, to })!
      const ofOtherPair = introduction(image, { from: to, to: 3 })!
      for (const fields of [{ requestPrincipal: forged }, { requestPrincipal: ofOtherPair }, { requestData }])
        assert.equal(await cluster.envelope(client, fields), 'CLUSTER_AUTHORIZATION_FAILED')
      assert.equal(await cluster.createTopic(client, 'forged'), 'TOPIC_AUTHORIZATION_FAILED')
    }
  }
  assert.equal((await cluster.image()).topicsByName.has('forged'), false)
})

test('a link copies ACLs and promotes its mirrors after its idle connections were closed', async () => {
  await using cluster = await SecuredCluster.start()
  const { time } = cluster
  await cluster.startBroker('source', { settings: { ...AUTHORIZER, 'super.users': 'User:ANONYMOUS' }, seed: 4 })
  const [there, here] = [await cluster.client('source'), await cluster.client('broker2', 'admin')]
  const set = async (resource: { type: 'link' | 'topic'; name: string }, values: Record<string, string>) => {
    const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    assert.ifError((await time.until(incrementalAlterConfigs(here, [{ resource, changes }])))[0]!.error)
  }
  await set({ type: 'link', name: 'old' }, { 'bootstrap.servers': 'source:9092', topics: '*', acls: 'true' })
  const names = ['a', 'b', 'c', 'd']
  for (const name of names) {
    const acl = { principal: 'User:shop', host: '*', permission: 'allow', patternType: 'literal' } as const
    await time.until(createAcls(there, [{ ...acl, resourceType: 'topic', resourceName: name, operation: 'read' }]))
    await time.until(createTopics(there, [{ name }]))
    await cluster.reach(`the mirror ${name}`, ({ topicsByName }) => topicsByName.has(name))
    await time.run(3 * IDLE_MS)
    await set({ type: 'topic', name }, { 'mirror.promote': 'caught-up' })
    await cluster.reach(
      `the promotion of ${name}`,
      ({ topicsByName }) => !topicsByName.get(name)!.configs.has('mirror.link'),
    )
  }
  const acls = await time.until(listAcls(here))
  assert.deepEqual(acls.map(({ resourceName }) => resourceName).toSorted(), names)
})
