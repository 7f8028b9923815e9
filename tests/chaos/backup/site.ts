/** Three brokers with TLS, SCRAM and ACLs, and the commands of an administrator and of a user who may only read. */
import { readFileSync } from 'node:fs'
import { openClient } from '@ottla/client'
import { setUserCredential } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { securedSettings } from '../../compat/links/secured-kafka.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { Child } from '../../support/child.ts'
import { reservePorts } from '../../support/ports.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { storeSettings, writeKeyStore } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { ADMIN, MECHANISM } from '../secured/cluster-files.ts'

type User = 'admin' | 'backup'

/** The permissions of docs/operate/backup.md. */
const READ_ONLY = [
  'Read,DescribeConfigs --topic *',
  'Describe,DescribeConfigs --group *',
  'Describe,DescribeConfigs --cluster',
  'Describe --transactional-id *',
]
const COMMAND_MS_MAX = 180_000

export const passwordOf = (user: User): string => `${user}-secret`

export class Site implements AsyncDisposable {
  readonly directory = new TempDirectory('site')
  readonly #stack = new AsyncDisposableStack()
  cluster!: BrokerCluster
  #ca!: CertificateAuthority
  bootstrap = ''

  static async start(settings: Readonly<Record<string, string>> = {}): Promise<Site> {
    const site = new Site()
    await site.#start(settings).catch(async (error: unknown) => {
      await site[Symbol.asyncDispose]()
      throw error
    })
    return site
  }

  get caFile(): string {
    return this.#ca.cert
  }

  /** A client of the administrator. */
  kafka(clientId = 'admin'): Kafka {
    const sasl = { mechanism: MECHANISM, ...ADMIN } as const
    return new Kafka({ brokers: this.bootstrap, clientId, ssl: { ca: readFileSync(this.#ca.cert) }, sasl })
  }

  /** Runs a command to its successful end, and returns its output. */
  async ottla(user: User, line: string): Promise<string> {
    const { output, errors } = await succeed(OTTLA, line.split(' '), {
      env: this.#env(user),
      timeoutMs: COMMAND_MS_MAX,
    })
    return `${output}${errors}`
  }

  /** Runs a script in which `ottla` is the command, and returns its output. */
  async shell(user: User, script: string): Promise<string> {
    const options = { env: this.#env(user), timeoutMs: COMMAND_MS_MAX }
    return `${(await succeed('sh', ['-c', `ottla() { "$0" "$@"; }; ${script}`, OTTLA], options)).output}`
  }

  launch(user: User, line: string): Child {
    return new Child([OTTLA, ...line.split(' ')], { env: this.#env(user), timeoutMs: COMMAND_MS_MAX })
  }

  async allowBackups(): Promise<void> {
    for (const acl of READ_ONLY) await this.ottla('admin', `acl add User:backup --allow ${acl}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
    this.directory[Symbol.dispose]()
  }

  async #start(settings: Readonly<Record<string, string>>): Promise<void> {
    this.#ca = this.#stack.use(await CertificateAuthority.make())
    const keyStore = writeKeyStore(this.directory, 'broker', await this.#ca.certify('broker'))
    const ports = await reservePorts(6)
    const settingsOf = (id: number) => ({
      ...securedSettings(id, keyStore),
      listeners: `PLAINTEXT://127.0.0.1:${ports[id - 1]},SECURED://127.0.0.1:${ports[id + 2]}`,
      'inter.broker.listener.name': 'PLAINTEXT',
      'broker.session.timeout.ms': '9000',
      'log.cleaner.backoff.ms': '200',
      'share.coordinator.state.topic.num.partitions': '3',
      ...settings,
    })
    const args = (id: number) =>
      Object.entries(settingsOf(id)).flatMap(([name, value]) => ['--set', `${name}=${value}`])
    this.cluster = this.#stack.use(await BrokerCluster.start({ brokers: 3, listen: () => null, args }))
    this.bootstrap = ports
      .slice(3)
      .map((port) => `127.0.0.1:${port}`)
      .join(',')
    await using client = await openClient({ bootstrap: this.cluster.bootstrap })
    for (const user of ['admin', 'backup'] as const) {
      await setUserCredential(client, { user, password: passwordOf(user), mechanism: MECHANISM })
      this.directory.write(`${user}.properties`, [
        'security.protocol=SASL_SSL',
        `sasl.mechanism=${MECHANISM}`,
        `sasl.jaas.config=ScramLoginModule required username="${user}" password="${passwordOf(user)}";`,
        ...storeSettings({ trustStore: this.#ca.cert }),
      ])
    }
  }

  #env(user: User) {
    const config = this.directory.of(`${user}.properties`)
    // A killed restore leaves its scratch directory behind.
    return { OTTLA_BOOTSTRAP: this.bootstrap, OTTLA_COMMAND_CONFIG: config, TMPDIR: this.directory.path }
  }
}
