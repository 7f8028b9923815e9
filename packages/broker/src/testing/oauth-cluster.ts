/**
 * For tests: brokers in fake time that accept the tokens of one identity provider, and have an authorizer. `User:root`
 * is a super user.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { Client } from '@ottla/client'
import { createAcls } from '@ottla/client/admin'
import { MemoryStore } from '@ottla/metadata/memory'
import { type Acl, errorName } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { BrokerFixture, NOW_MS, type Settings } from './broker-fixture.ts'
import { TestProvider } from './identity-provider.ts'
import type { RawClient } from './raw-client.ts'

type Claims = Readonly<Record<string, unknown>>

export const READS_GROUPS: Settings = { 'sasl.oauthbearer.groups.claim.name': 'groups' }

const SETTINGS: Settings = {
  'listener.security.protocol.map': 'CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT',
  'inter.broker.listener.name': 'INTERNAL',
  'sasl.enabled.mechanisms': 'OAUTHBEARER,SCRAM-SHA-256',
  'sasl.oauthbearer.jwks.endpoint.url': 'file:///keys.json',
  'sasl.oauthbearer.allow.unverified.audience': 'true',
  'sasl.oauthbearer.allow.unverified.issuer': 'true',
  'delegation.token.secret.key': 'secret',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:root',
}

/** An ACL that allows reading the topic `t`, except for the given fields. */
export function aclOf(principal: string, fields: Partial<Acl> = {}): Acl {
  const resource = { resourceType: 'topic', patternType: 'literal', resourceName: 't' } as const
  return { ...resource, principal, host: '*', operation: 'read', permission: 'allow', ...fields }
}

export class OauthCluster implements AsyncDisposable {
  readonly time = new FakeTime({ wallMs: NOW_MS })
  /** The first broker is the controller. */
  readonly brokers: BrokerFixture[] = []
  readonly #network = new MemoryNetwork({ timers: this.time })
  readonly #provider = new TestProvider()
  readonly #clients: Client[] = []

  /** Starts one broker for each entry, with these additional settings. */
  static async start(...ofBrokers: readonly Settings[]): Promise<OauthCluster> {
    const cluster = new OauthCluster()
    const { time, brokers } = cluster
    const certificateFiles = new MemoryDisk({ random: seededRandom(1), clock: time })
    certificateFiles.replaceFile('/keys.json', Buffer.from(cluster.#provider.keySet()))
    const shared = { time, network: cluster.#network, store: new MemoryStore(), certificateFiles }
    for (const more of ofBrokers) {
      const id = brokers.length + 1
      const host = `broker${id}`
      const listeners = `CLIENT://${host}:9092,INTERNAL://${host}:9093`
      const settings = { ...SETTINGS, listeners, 'node.id': `${id}`, ...more }
      brokers.push(await BrokerFixture.start({ ...shared, host, seed: id, settings }))
    }
    return cluster
  }

  token(claims: Claims): string {
    const iat = Math.floor(this.time.wallMs() / 1000)
    return this.#provider.token({ iat, exp: iat + 3600, ...claims })
  }

  /** Returns a client of the library at the address 10.0.0.1. */
  client(claims: Claims): Client {
    const ports = {
      clock: this.time,
      timers: this.time,
      random: seededRandom(7),
      network: this.#network.join('10.0.0.1'),
    }
    const sasl = { mechanism: 'oauthbearer', token: async () => this.token(claims) } as const
    this.#clients.push(new Client({ bootstrap: 'broker1:9092', sasl }, ports))
    return this.#clients.at(-1)!
  }

  async addAcls(...acls: readonly Acl[]): Promise<void> {
    for (const { error } of await this.time.until(createAcls(this.client({ sub: 'root' }), acls))) assert.ifError(error)
    await this.time.run(100)
  }

  /** Returns an authenticated connection. Its responses must be awaited with `time.until`. */
  async connect(claims: Claims, broker = this.brokers[0]!): Promise<RawClient> {
    const client = await broker.connect({ allowsDelay: true })
    assert.equal(await this.logIn(client, claims), 'NONE')
    return client
  }

  /** Authenticates or re-authenticates the connection, and returns the name of the error code. */
  async logIn(client: RawClient, claims: Claims): Promise<string> {
    const send = (text: string) =>
      this.time.until(client.request(SaslAuthenticate, 2, { authBytes: Buffer.from(text) }))
    await this.time.until(client.request(SaslHandshake, 1, { mechanism: 'OAUTHBEARER' }))
    const first = await send(`n,,\x01auth=Bearer ${this.token(claims)}\x01\x01`)
    return errorName((first.authBytes.length === 0 ? first : await send('\x01')).errorCode)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) await this.time.until(client[Symbol.asyncDispose]())
    for (const broker of this.brokers.toReversed()) await broker[Symbol.asyncDispose]()
  }
}
