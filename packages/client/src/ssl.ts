/** The client's `ssl` option, which takes certificates as PEM data rather than files. */
// biome-ignore lint/style/noRestrictedImports: Only types are imported.
import type { ConnectionOptions } from 'node:tls'
import { type ClientTls, clientTls } from '@ottla/base/tls'

/** One or more PEM blocks. */
export type PemText = string | Buffer | readonly (string | Buffer)[]

/** TLS options. All certificates and keys are in PEM format. */
export interface SslOptions {
  /** The trusted CA certificates. Default: the public CAs that Node trusts. */
  readonly ca?: PemText
  /** The certificate chain of this client. Requires `key`. */
  readonly cert?: PemText
  /** The private key for `cert`. */
  readonly key?: string | Buffer
  /** The passphrase of an encrypted key. */
  readonly passphrase?: string
  /** Whether a broker's certificate must match the host that the client connects to. Default: true. */
  readonly checkHostName?: boolean
  /**
   * Options of Node's `tls.connect`, such as `servername` or `pfx`, which override the options above. With
   * `rejectUnauthorized: false`, anyone on the network can pose as a broker.
   */
  readonly nodeOptions?: ConnectionOptions
}

/**
 * Converts the `ssl` option to TLS settings. It uses the names of Kafka's settings, so that the same error messages
 * apply to brokers and clients.
 */
export function tlsOf(ssl: true | SslOptions): ClientTls {
  const { ca, cert, key, passphrase, checkHostName = true, nodeOptions } = ssl === true ? {} : ssl
  const settings: Readonly<Record<string, string | undefined>> = {
    'ssl.keystore.type': 'PEM',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.certificates': ca && pemText(ca),
    'ssl.keystore.certificate.chain': cert && pemText(cert),
    'ssl.keystore.key': key?.toString(),
    'ssl.key.password': passphrase,
    'ssl.endpoint.identification.algorithm': checkHostName ? 'https' : '',
  }
  const readFile = (path: string): never => {
    throw new Error(`Cannot read ${path}: the TLS options expect PEM data, not file paths`)
  }
  const tls = clientTls({ setting: (name) => settings[name] ?? null, readFile })
  return nodeOptions === undefined ? tls : { ...tls, nodeOptions }
}

function pemText(given: PemText): string {
  return Array.isArray(given) ? given.map(String).join('\n') : String(given)
}
