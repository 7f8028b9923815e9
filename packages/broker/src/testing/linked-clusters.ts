/** Two in-memory clusters with one broker each. The second cluster can have a link to the first. */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, openClient, type SaslOptions } from '@ottla/client'
import { describeMirrors, incrementalAlterConfigs, type MirrorDescription } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerFixture, NOW_MS, type Settings } from './broker-fixture.ts'
// Simulated time does not wait for a lazily loaded module.
import '../link/links.ts'

export const LINK = { type: 'link', name: 'old' } as const

/** The settings with which a link authenticates to the source cluster of `startSecured`. */
export const SECURED_CREDENTIALS = {
  'security.protocol': 'SASL_PLAINTEXT',
  'sasl.mechanism': 'PLAIN',
  'sasl.jaas.config': 'PlainLoginModule required username="link" password="secret";',
}

export class LinkedClusters implements AsyncDisposable {
  readonly time = new FakeTime({ wallMs: NOW_MS })
  readonly network = new MemoryNetwork({ timers: this.time })
  source!: BrokerFixture
  own!: BrokerFixture
  there!: Client
  here!: Client

  static async start(settings: Settings = {}, ownSettings: Settings = {}): Promise<LinkedClusters> {
    return await LinkedClusters.#start({ source: settings, own: { ...settings, ...ownSettings } })
  }

  /**
   * Starts both clusters with an authorizer. The clients `there` and `here` are superusers. The source also has the
   * user `link`, which has no ACLs.
   */
  static async startSecured(): Promise<LinkedClusters> {
    const own = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS;User:admin',
    }
    const source = {
      ...own,
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.plaintext.plain.sasl.jaas.config':
        'PlainLoginModule required user_admin="secret" user_link="secret";',
    }
    return await LinkedClusters.#start({ source, own }, { mechanism: 'plain', username: 'admin', password: 'secret' })
  }

  static async #start(settings: { source: Settings; own: Settings }, sasl?: SaslOptions): Promise<LinkedClusters> {
    const clusters = new LinkedClusters()
    const { time, network } = clusters
    const fixtureOf = (host: 'source' | 'own') =>
      BrokerFixture.start({
        time,
        network,
        host,
        settings: { 'advertised.listeners': `PLAINTEXT://${host}:9092`, ...settings[host] },
      })
    clusters.source = await fixtureOf('source')
    clusters.own = await fixtureOf('own')
    clusters.there = await clusters.client('source', sasl)
    clusters.here = await clusters.client('own')
    return clusters
  }

  async client(host: string, sasl?: SaslOptions): Promise<Client> {
    const ports = { network: this.network.join('client'), clock: this.time, timers: this.time, random: seededRandom(3) }
    return await this.until(openClient({ bootstrap: `${host}:9092`, ports, ...(sasl && { sasl }) }))
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise)
  }

  async link(topics: string, more: Record<string, string> = {}): Promise<void> {
    const values = { 'bootstrap.servers': 'source:9092', topics, 'interval.ms': '500', ...more }
    await this.set(LINK, values)
  }

  async set(resource: { type: 'link' | 'topic'; name: string }, values: Record<string, string>): Promise<void> {
    const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    const [outcome] = await this.until(incrementalAlterConfigs(this.here, [{ resource, changes }]))
    assert.equal(outcome!.error, null)
  }

  async mirrors(): Promise<MirrorDescription[]> {
    return await this.until(describeMirrors(this.here))
  }

  /** Waits until the mirrors satisfy the condition. */
  async reach(isReached: (mirrors: readonly MirrorDescription[]) => boolean): Promise<readonly MirrorDescription[]> {
    for (let rounds = 0; rounds < 200; rounds++) {
      const mirrors = await this.mirrors()
      if (isReached(mirrors)) return mirrors
      await this.time.run(100)
    }
    return assert.fail(JSON.stringify(await this.mirrors()))
  }

  /** Returns the whole content of a broker's log. */
  async bytesOf(fixture: BrokerFixture, topic: string): Promise<string> {
    const partition = fixture.broker.partitions().find(({ topicName }) => topicName === topic)!
    const { logStartOffset: offset, logEndOffset: maxOffset, log } = partition
    if (offset === maxOffset) return ''
    const lease = await log.read({ offset, maxOffset, maxBytes: 1_000_000, minOneBatch: true })
    return Buffer.concat(lease.parts).toString('hex')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const part of [this.there, this.here, this.own, this.source]) await this.until(part[Symbol.asyncDispose]())
  }
}

export const isCaughtUp = (end: number) => (mirrors: readonly MirrorDescription[]) =>
  mirrors.length > 0 && mirrors.every((mirror) => mirror.sourceOffset === end && mirror.endOffset === end)

export async function produce(clusters: LinkedClusters, client: Client, values: readonly string[]): Promise<void> {
  const producer = new Producer(client)
  for (const value of values) await clusters.until(producer.send('orders', { key: 'k', value }))
  await clusters.until(producer[Symbol.asyncDispose]())
}
