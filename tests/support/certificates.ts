/** Creates test certificates with openssl: a CA, and certificates for 127.0.0.1 that it signs. */
import { isIP } from 'node:net'
import { succeed } from './processes.ts'
import { TempDirectory } from './temp-directory.ts'

const DAYS = '365'
const KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']

/** Paths of PEM files. */
export interface CertifiedKey {
  readonly cert: string
  readonly key: string
}

export class CertificateAuthority implements Disposable {
  readonly #directory = new TempDirectory('certificates')

  static async make(): Promise<CertificateAuthority> {
    const ca = new CertificateAuthority()
    await ca.#request('ca', [])
    return ca
  }

  /** The path of the CA's PEM certificate, which clients and servers trust. */
  get cert(): string {
    return this.#directory.of('ca.pem')
  }

  get key(): string {
    return this.#directory.of('ca.key')
  }

  /**
   * Issues a certificate that is valid both for a server at 127.0.0.1 or the given hosts, and for client
   * authentication.
   */
  async certify(name: string, hosts: readonly string[] = []): Promise<CertifiedKey> {
    const signer = ['-CA', this.cert, '-CAkey', this.key]
    const names = ['IP:127.0.0.1', ...hosts.map((host) => `${isIP(host) ? 'IP' : 'DNS'}:${host}`)]
    const uses = ['basicConstraints=CA:FALSE', `subjectAltName=${names}`, 'extendedKeyUsage=serverAuth,clientAuth']
    return await this.#request(name, [...signer, ...uses.flatMap((use) => ['-addext', use])])
  }

  [Symbol.dispose](): void {
    this.#directory[Symbol.dispose]()
  }

  async #request(name: string, more: readonly string[]): Promise<CertifiedKey> {
    const made = { cert: this.#directory.of(`${name}.pem`), key: this.#directory.of(`${name}.key`) }
    const subject = ['-x509', '-days', DAYS, '-subj', `/CN=${name}`]
    await succeed('openssl', ['req', ...subject, ...KEY, ...more, '-keyout', made.key, '-out', made.cert])
    return made
  }
}
