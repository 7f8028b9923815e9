/**
 * The certificates for connections to etcd. The files are read for each new connection, so that they can be rotated
 * while the broker runs: the broker reconnects when etcd restarts, which may be years after the broker started.
 * Unusable files, such as partially written files, are ignored, and the previous certificates stay in use.
 */
// biome-ignore lint/style/noRestrictedImports: Only types are imported.
import type { experimental } from '@grpc/grpc-js'
import { decodeAscii } from '@ottla/base'
import { type Disk, DiskError, NodeDisk } from '@ottla/base/disk'
import { secureContextProblem } from '@ottla/base/tls'
import { StoreBroken } from '../metadata-store.ts'

/** Paths of PEM files. */
export interface TlsFiles {
  /** The path of the CA certificates. If null, Node's default CAs are trusted. */
  readonly ca: string | null
  readonly cert: string | null
  readonly key: string | null
}

/** The PEM contents of the files. */
interface Contents {
  readonly ca: string | null
  readonly cert: string | null
  readonly key: string | null
}

/**
 * Provides the certificates to gRPC. gRPC reads the fields of a certificate update for each new connection, so getters
 * are sufficient, and the files need not be watched.
 */
export class PemFiles implements experimental.CertificateProvider {
  readonly #files: TlsFiles
  readonly #disk: Pick<Disk, 'readFile'>
  #contents: Contents

  /** Throws DiskError or StoreBroken. */
  constructor(files: TlsFiles, disk: Pick<Disk, 'readFile'> = new NodeDisk()) {
    this.#files = files
    this.#disk = disk
    this.#contents = this.#read()
    const problem = problemOfAll(this.#contents)
    if (problem !== null) throw new StoreBroken(`Cannot use the certificates in "metadata.store": ${problem}`)
  }

  get caCertificate(): Buffer | undefined {
    const { ca } = this.#newest()
    return ca === null ? undefined : Buffer.from(ca)
  }

  get certificate(): Buffer {
    return Buffer.from(this.#newest().cert!)
  }

  get privateKey(): Buffer {
    return Buffer.from(this.#newest().key!)
  }

  /**
   * The cast is safe without a CA certificate: gRPC passes the undefined field to Node, which then uses its default
   * CAs.
   */
  addCaCertificateListener(listener: experimental.CaCertificateUpdateListener): void {
    listener(this as experimental.CaCertificateUpdate)
  }

  addIdentityCertificateListener(listener: experimental.IdentityCertificateUpdateListener): void {
    listener(this)
  }

  removeCaCertificateListener(): void {}

  removeIdentityCertificateListener(): void {}

  #newest(): Contents {
    try {
      const contents = this.#read()
      const { ca, cert, key } = this.#contents
      const isChanged = contents.ca !== ca || contents.cert !== cert || contents.key !== key
      if (isChanged && problemOfAll(contents) === null) this.#contents = contents
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
    return this.#contents
  }

  #read(): Contents {
    const { ca, cert, key } = this.#files
    return { ca: this.#text(ca), cert: this.#text(cert), key: this.#text(key) }
  }

  /** Strips any byte order mark, which prevents OpenSSL from finding a certificate. */
  #text(path: string | null): string | null {
    return path === null ? null : decodeAscii(this.#disk.readFile(path))
  }
}

/** Returns why OpenSSL rejects the contents, or null if it accepts them. */
function problemOfAll({ ca, cert, key }: Contents): string | null {
  const identity = cert === null || key === null ? null : { key, chain: cert }
  return secureContextProblem({ identity, trusted: ca, ciphers: null, versionMin: 'TLSv1.2', versionMax: 'TLSv1.3' })
}
