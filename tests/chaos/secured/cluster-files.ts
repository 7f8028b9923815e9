/**
 * The files of a secured cluster: certificates, the trust store, settings and the initial users. etcd and each broker
 * have their own certificate, and all of them share one trust store. Certificates and settings are rotated as an
 * operator would, by overwriting the files.
 */
import { readFileSync } from 'node:fs'
import type { CertificateAuthority, CertifiedKey } from '../../support/certificates.ts'
import { storeSettings, writeKeyStore } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

export const ADMIN = { username: 'admin', password: 'admin-secret' }
/** The inter-broker user. As in production, it has no ACLs and is no super user. */
export const BROKER = { username: 'broker', password: 'broker-secret' }
export const MECHANISM = 'SCRAM-SHA-256'

export const read = (path: string): string => readFileSync(path, 'utf8')

export class ClusterFiles implements Disposable {
  readonly #directory = new TempDirectory('secured')
  readonly #listeners: (id: number) => readonly string[]

  constructor(listeners: (id: number) => readonly string[]) {
    this.#listeners = listeners
    const users = [ADMIN, BROKER].map(
      ({ username, password }) => `${MECHANISM}=[name=${username},password=${password}]`,
    )
    this.#directory.write('users.scram', users)
  }

  /** The initial users of a new cluster. */
  get users(): string {
    return this.#directory.of('users.scram')
  }

  get trustStore(): string {
    return this.#directory.of('trusted.pem')
  }

  /** `name` is `etcd` or `broker-ID`. */
  keyOf(name: string): CertifiedKey {
    return { cert: this.#directory.of(`${name}.pem`), key: this.#directory.of(`${name}.key`) }
  }

  /** Writes the trust store. Brokers reload it automatically, whereas etcd loads it only at startup. */
  trust(authorities: readonly CertificateAuthority[]): void {
    const certificates = authorities.map(({ cert }) => read(cert))
    this.#directory.write('trusted.pem', certificates)
  }

  /**
   * Writes a new certificate for etcd or a broker. A broker uses it both on its listener and as its client certificate
   * for etcd.
   */
  async certify(name: string, issuer: CertificateAuthority): Promise<void> {
    const made = await issuer.certify(name)
    this.#directory.write(`${name}.pem`, [read(made.cert)])
    this.#directory.write(`${name}.key`, [read(made.key)])
    writeKeyStore(this.#directory, name, made)
  }

  settingsOf(id: number): string {
    return this.#directory.of(`broker-${id}.properties`)
  }

  /** Writes the settings for the next start of a broker. `more` may override the default security settings. */
  configure(id: number, more: readonly string[]): void {
    const credentials = `username="${BROKER.username}" password="${BROKER.password}"`
    this.#directory.write(`broker-${id}.properties`, [
      `listeners=${this.#listeners(id).join(',')}`,
      'security.inter.broker.protocol=SASL_SSL',
      `sasl.enabled.mechanisms=${MECHANISM}`,
      `sasl.mechanism.inter.broker.protocol=${MECHANISM}`,
      `listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=ScramLoginModule required ${credentials};`,
      ...storeSettings({ keyStore: this.#directory.of(`broker-${id}.store`), trustStore: this.trustStore }),
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      `super.users=User:${ADMIN.username}`,
      'auto.create.topics.enable=false',
      ...more,
    ])
  }

  /** Writes another file, and returns its path. */
  write(name: string, text: string): string {
    return this.#directory.write(name, [text])
  }

  [Symbol.dispose](): void {
    this.#directory[Symbol.dispose]()
  }
}
