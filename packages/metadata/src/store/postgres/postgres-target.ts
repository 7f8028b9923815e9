/**
 * Where a cluster's metadata is in PostgreSQL, and how to connect to it. This is plain data, so that it can be sent to
 * a thread.
 */

export interface PostgresHost {
  /** A name or an IP address, without brackets. */
  readonly host: string
  readonly port: number
}

export interface PostgresTarget {
  readonly hosts: readonly PostgresHost[]
  readonly database: string
  /** Consists of lowercase letters, digits and underscores. */
  readonly schema: string
  readonly user: string
  /** A file is read for each connection. */
  readonly password: { readonly text: string } | { readonly file: string } | null
  readonly sslMode: 'disable' | 'allow' | 'prefer' | 'require' | 'verify-ca' | 'verify-full'
  /** The path of the trusted certificates, or `system` for Node's own. */
  readonly sslRootCert: string | null
  /** The paths of the client's certificate and key. */
  readonly sslClient: { readonly cert: string; readonly key: string } | null
  readonly channelBinding: 'disable' | 'prefer' | 'require'
  readonly applicationName: string
  readonly connectTimeoutMs: number
}

export function addressOf({ host, port }: PostgresHost): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}
