/**
 * The settings of both ends of a TLS connection. All certificates and keys are PEM strings, which the caller has read
 * and validated.
 */

export interface TlsIdentity {
  /** The private key, not encrypted. */
  readonly key: string
  /** The certificate chain: the leaf certificate, followed by its issuers. */
  readonly chain: string
}

export interface TlsSettings {
  readonly identity: TlsIdentity | null
  /** The trusted certificates. Null to trust Node's bundled public CAs. */
  readonly trusted: string | null
  readonly versionMin: TlsVersion
  readonly versionMax: TlsVersion
  /** The cipher suites in OpenSSL's notation, or null for Node's default. */
  readonly ciphers: string | null
}

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3'

export interface ServerTls extends TlsSettings {
  /**
   * Whether clients need a certificate. An untrusted certificate closes the connection even if certificates are
   * optional.
   */
  readonly clientCertificate: 'none' | 'requested' | 'required'
}

export interface ClientTls extends TlsSettings {
  /** Whether the client verifies the server's host name against its certificate. */
  readonly checksHostName: boolean
  /** Options of `tls.connect` that override all other settings. */
  readonly nodeOptions?: object
}
