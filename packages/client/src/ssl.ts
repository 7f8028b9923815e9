/** Owns the option `ssl` of a client: certificates as texts, which need no files. */
import { type ClientTls, clientTls } from '@ottla/base/tls'

/** One text, or several that belong together. */
export type PemText = string | Buffer | readonly (string | Buffer)[]

/** All texts are in PEM form. */
export interface SslOptions {
  /** The certificates that are trusted. The public authorities that Node knows when left out. */
  readonly ca?: PemText
  /** The certificate of this client, and those that signed it. Needs `key`. */
  readonly cert?: PemText
  /** The private key for `cert`. */
  readonly key?: string | Buffer
  /** Of an encrypted key. */
  readonly passphrase?: string
  /** Whether a broker's certificate must be for the host that the client connects to. True when left out. */
  readonly checkHostName?: boolean
}

/** The names are the same as Kafka's settings, so that an error says what is wrong in words that fit both. */
export function tlsOf(ssl: true | SslOptions): ClientTls {
  const { ca, cert, key, passphrase, checkHostName = true } = ssl === true ? {} : ssl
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
    throw new Error(`Cannot read ${path}: the options have texts`)
  }
  return clientTls({ setting: (name) => settings[name] ?? null, readFile })
}

function pemText(given: PemText): string {
  return Array.isArray(given) ? given.map(String).join('\n') : String(given)
}
