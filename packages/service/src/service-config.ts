/** What a host passes to the runtime of a service. All of it is plain data, because it is copied to the service's thread. */
import type { ClientTls, TlsIdentity } from '@ottla/base/tls'
import type { ClientOptions } from '@ottla/client'

export interface ServiceConfig {
  readonly name: string
  /** By their names without the prefix. `token` is for the guard. */
  readonly settings: Readonly<Record<string, string>>
  /** For callers at an address that is no listener for Kafka clients. */
  readonly cluster: ClusterAddress
  /** For callers at a listener for Kafka clients, by its name. Their clients connect to the same listener, as the same users. */
  readonly listeners?: Readonly<Record<string, ClusterAddress>>
}

export interface ClusterAddress {
  /** HOST:PORT, separated by commas. */
  readonly bootstrap: string
  readonly clientOptions?: Pick<ClientOptions, 'clientId' | 'connectTimeoutMs' | 'requestTimeoutMs'>
  /** What the listener accepts, the preferred one first. Empty: it has no logins, or only others. */
  readonly mechanisms: readonly SaslMechanism[]
  /** Users who have a password for PLAIN. Another mechanism would refuse it, and the log would have a wrong login. */
  readonly plainUsers?: readonly string[]
  /** The listener has logins, and none of them is by a name and a password. */
  readonly lacksPasswords?: boolean
  /** Null: the listener has no TLS. */
  readonly tls: ClientTls | null
  /**
   * For a listener that wants a certificate of each client, and only for callers who have shown one too. On a listener without logins it
   * has the rights of a broker, so the brokers learn who the caller is.
   */
  readonly identity?: TlsIdentity | null
  /** The listener wants a certificate of each client, and callers at this address have shown none. */
  readonly lacksCertificate?: boolean
  /**
   * Advertised addresses of the brokers in this process, with the addresses where they really listen. The advertised address
   * may lead here only from outside, as with a container's mapped port.
   */
  readonly shortcuts: readonly { readonly advertised: string; readonly host: string; readonly port: number }[]
}

export type SaslMechanism = 'SCRAM-SHA-512' | 'SCRAM-SHA-256' | 'PLAIN'

export interface ServiceRequest {
  readonly method: string
  /** Path and query, without the path of the service. */
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly isLocal: boolean
  readonly body: Uint8Array<ArrayBuffer>
  /** Answer only whether the brokers accept the credentials: the body has not been read yet. */
  readonly isLoginOnly?: boolean
  /** The listener for Kafka clients at which the request has arrived, if any. */
  readonly listener?: string
  /** Missing: the brokers see the address of this machine. */
  readonly caller?: ForwardedCaller
}

/** A caller on whose behalf a client connects, so that the brokers see the caller's address and certificate. */
export interface ForwardedCaller {
  readonly address: string
  /** From its certificate, for example `User:CN=ann`. Null: it authenticates with SASL, or not at all. */
  readonly principal: string | null
  /** Both, signed by the broker that hosts the service. */
  readonly signed: Uint8Array
}

/** The bytes that brokers have received and sent since they started. Kafka's protocol does not report them. */
export interface Traffic {
  /** How many brokers were counted. */
  readonly brokers: number
  readonly inBytes: number
  readonly outBytes: number
}
