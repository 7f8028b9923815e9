/**
 * Three brokers and an etcd that trust each other's certificates, with SCRAM authentication. All connections use TLS:
 * from clients, between brokers, and from brokers to etcd, which requires a client certificate. Authorization is
 * enabled.
 */

import { type Client, type ClientOptions, openClient } from '@ottla/client'
import { createAcls, createTopics, setUserCredential } from '@ottla/client/admin'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { reservePorts } from '../../support/ports.ts'
import type { SteadyCredentials } from '../hosts/steady-commands.ts'
import { ADMIN, ClusterFiles, MECHANISM, read } from './cluster-files.ts'

export const BROKER_IDS: readonly number[] = [1, 2, 3]

export interface SecurityFixtureOptions {
  /** Settings that override or extend the settings of each secured broker. */
  readonly settings?: readonly string[]
  /** Returns an additional listener for the given broker. */
  readonly inside?: (id: number) => string
  /**
   * Chooses another metadata store than the fixture's etcd. Resolves with a function that returns each broker's
   * `metadata.store`.
   */
  readonly store?: (parts: {
    files: ClusterFiles
    etcd: EtcdMember
    etcdUrlOf: (id: number) => string
  }) => Promise<(id: number) => string>
}

export class SecurityFixture implements AsyncDisposable {
  readonly brokers: BrokerCluster
  readonly files: ClusterFiles
  readonly #etcd: EtcdMember
  readonly #stack: AsyncDisposableStack

  /** Resolves when all brokers are ready. `trusted` are the CAs that are trusted initially. */
  static async start(
    issuer: CertificateAuthority,
    trusted: readonly CertificateAuthority[],
    { settings = [], inside, store }: SecurityFixtureOptions = {},
  ): Promise<SecurityFixture> {
    await using stack = new AsyncDisposableStack()
    const ports = await reservePorts(BROKER_IDS.length)
    const secured = (id: number): string => `SASL_SSL://127.0.0.1:${ports[id - 1]}`
    const files = stack.use(new ClusterFiles((id) => [secured(id), ...(inside === undefined ? [] : [inside(id)])]))
    files.trust(trusted)
    await Promise.all(['etcd', ...BROKER_IDS.map((id) => `broker-${id}`)].map((name) => files.certify(name, issuer)))
    for (const id of BROKER_IDS) files.configure(id, settings)
    const etcd = stack.use(await EtcdMember.start({ tls: { ...files.keyOf('etcd'), ca: files.trustStore } }))
    const etcdUrlOf = (id: number): string => {
      const { cert, key } = files.keyOf(`broker-${id}`)
      return `etcds://${etcd.secureAddress}/secured?ca=${files.trustStore}&cert=${cert}&key=${key}`
    }
    const brokers = await BrokerCluster.start({
      brokers: BROKER_IDS.length,
      store: (await store?.({ files, etcd, etcdUrlOf })) ?? etcdUrlOf,
      listen: () => null,
      args: (id) => [files.settingsOf(id), '--add-scram', files.users],
    })
    stack.use(brokers)
    return new SecurityFixture({ brokers, files, etcd, stack: stack.move() })
  }

  private constructor(parts: {
    brokers: BrokerCluster
    files: ClusterFiles
    etcd: EtcdMember
    stack: AsyncDisposableStack
  }) {
    this.brokers = parts.brokers
    this.files = parts.files
    this.#etcd = parts.etcd
    this.#stack = parts.stack
  }

  get bootstrap(): string {
    return this.brokers.bootstrap
  }

  async restartEtcd(): Promise<void> {
    await this.#etcd.restart()
  }

  /** Returns the credentials of a superuser. */
  superuserOptions(authorities: readonly CertificateAuthority[]): Pick<ClientOptions, 'ssl' | 'sasl'> {
    const ca = authorities.map(({ cert }) => read(cert)).join('')
    return { ssl: { ca }, sasl: { mechanism: MECHANISM, ...ADMIN } }
  }

  async openClient(authorities: readonly CertificateAuthority[]): Promise<Client> {
    return await openClient({ bootstrap: this.bootstrap, ...this.superuserOptions(authorities) })
  }

  /**
   * Creates a topic, and a user who may only produce to and consume from that topic. Returns the path of the user's
   * credentials.
   */
  async admit(
    client: Client,
    { user, topic, trusted }: { user: string; topic: string; trusted: readonly CertificateAuthority[] },
  ): Promise<string> {
    const replicas = [BROKER_IDS, [...BROKER_IDS.slice(1), BROKER_IDS[0]!]]
    const configs = { 'min.insync.replicas': '2' }
    for (const { error } of await createTopics(client, [{ name: topic, assignments: replicas, configs }])) {
      if (error !== null) throw error
    }
    const password = `${user}-secret`
    await setUserCredential(client, { user, password, mechanism: MECHANISM })
    const grants = [
      ['topic', topic, 'write'],
      ['topic', topic, 'read'],
      ['group', '*', 'read'],
    ] as const
    const who = { principal: `User:${user}`, host: '*', permission: 'allow', patternType: 'literal' } as const
    const acls = grants.map(([resourceType, resourceName, operation]) => ({
      ...who,
      resourceType,
      resourceName,
      operation,
    }))
    for (const { error } of await createAcls(client, acls)) {
      if (error !== null && !String(error).includes('SECURITY_DISABLED')) throw error
    }
    const ca = trusted.map(({ cert }) => read(cert)).join('')
    const credentials: SteadyCredentials = { ca, mechanism: MECHANISM, username: user, password }
    return this.files.write(`${user}.json`, JSON.stringify(credentials))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
