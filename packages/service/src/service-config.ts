/**
 * The configuration that a host passes to a service runtime. It must be plain data, because it is copied to the
 * service's thread.
 */
import type { ClientTls, TlsIdentity } from '@ottla/base/tls'
import type { ClientOptions, SaslOptions, SaslTokenOptions } from '@ottla/client'

export interface ServiceConfig {
  readonly name: string
  /** The service's settings, by name without the prefix. The guard uses the `token` setting. */
  readonly settings: Readonly<Record<string, string>>
  readonly access?: AccessPolicy | undefined
  readonly policy?: PortPolicy
  /** The cluster address to use for callers that connect to an address other than a Kafka client listener. */
  readonly cluster: ClusterAddress
  /**
   * The cluster address to use for callers on each Kafka client listener, by listener name. A caller's client connects
   * to that listener with the caller's identity.
   */
  readonly listeners?: Readonly<Record<string, ClusterAddress>>
  /** The identity of the service's own client. By default it connects to `cluster` without credentials. */
  readonly own?: OwnIdentity | undefined
}

/** The part of the access policy that all services of a process share (access-policy.ts). */
export interface PortPolicy {
  /** The name of a token setting that is set, for any service. */
  readonly tokenSetting?: string
  /**
   * The names of the listeners that are bound to a loopback address. The empty name stands for the address that is not
   * a Kafka listener.
   */
  readonly loopback?: readonly string[]
  /** The host names that anonymous callers may use, in lower case. */
  readonly allowedHosts?: readonly string[]
  /** Whether the `--http` address would expose in plaintext what all listeners protect with TLS. */
  readonly isHttpWithoutTls?: boolean
  /** The CAs of the identity provider, for signing browsers in. By default, those of Node. */
  readonly providerTls?: ClientTls | undefined
  /** Absent if the brokers' settings are unknown. */
  readonly tokenAudiences?: TokenAudiences
}

/** The audiences for which some listener accepts an identity provider's tokens. */
export type TokenAudiences = readonly string[] | 'any'

/** How a service authenticates when it acts on its own behalf. */
export interface OwnIdentity {
  readonly cluster: ClusterAddress
  /** The credentials of a standalone service. With OAUTHBEARER, the host provides the tokens. */
  readonly sasl?: SaslOptions | Omit<SaslTokenOptions, 'token'> | undefined
  /** The principal of a hosted service, signed by its broker. */
  readonly signed?: Uint8Array | undefined
}

/** A service's access policy, enforced by guard.ts. All fields default to the most restrictive value. */
export interface AccessPolicy {
  /**
   * Who is admitted if the listener has no authentication and no service has a token. `local`, the default, admits
   * callers on this machine. `clients` admits every caller that can reach a Kafka client listener, or the port of a
   * standalone service.
   */
  readonly anonymous?: 'local' | 'clients'
  /** The accepted media types of request bodies, in lower case. Default: `application/json`. */
  readonly bodies?: readonly string[] | 'any'
  /**
   * Whether the operator can open the service to web applications, with its setting `allowed.origins`. Such a service
   * also accepts a token in the query parameter `access_token`, because an EventSource cannot send headers. See
   * web-apps.ts.
   */
  readonly isForWebApps?: boolean
  /** The maximum number of per-caller clients on each listener. Default: 200. */
  readonly callersMax?: number
}

export interface ClusterAddress {
  /** The bootstrap servers, as comma-separated HOST:PORT. */
  readonly bootstrap: string
  readonly clientOptions?: Pick<ClientOptions, 'clientId' | 'connectTimeoutMs' | 'requestTimeoutMs'>
  /**
   * The mechanisms that the listener accepts, the preferred one first. Empty if it has no SASL, or no password-based
   * mechanism.
   */
  readonly mechanisms: readonly SaslMechanism[]
  /**
   * The users with a PLAIN password. No other mechanism is tried for them, because the broker would log a failed
   * authentication.
   */
  readonly plainUsers?: readonly string[]
  /** Whether the listener requires SASL, but has no password-based mechanism. */
  readonly lacksPasswords?: boolean
  /**
   * Present if the listener accepts OAUTHBEARER. `userClaim` is the claim from which the brokers take the user's name.
   */
  readonly oauth?: { readonly userClaim: string } | undefined
  /**
   * Whether this is the inter-broker listener, and there are others. No caller borrows a user or the broker's address
   * there.
   */
  readonly isInterBroker?: boolean
  /** Null if the listener has no TLS. */
  readonly tls: ClientTls | null
  /**
   * The client certificate for a listener that requires one. It is used only for callers who have presented a
   * certificate themselves. On a listener without SASL this certificate has the permissions of a broker, so the
   * caller's identity is forwarded to the brokers.
   */
  readonly identity?: TlsIdentity | null
  /** Whether the listener requires client certificates, although callers at this address have presented none. */
  readonly lacksCertificate?: boolean
  /**
   * Maps the advertised addresses of the brokers in this process to their listen addresses. An advertised address may
   * be reachable only from outside, as with a container's mapped port.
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
  readonly isHttp10?: boolean
  readonly remoteAddress?: string
  /** A body that is not yet in memory is read from the connection as it is iterated. */
  readonly body: Uint8Array | AsyncIterable<Uint8Array>
  /** Whether another service sent the request, for a caller that it has admitted. */
  readonly isFromService?: boolean
  /** Whether the host itself sent the request, in which case access checks are skipped. */
  readonly isFromHost?: boolean
  /** The Kafka client listener on which the request arrived, if any. */
  readonly listener?: string
  /** The caller identity to forward to the brokers. If absent, the brokers see the address of this machine. */
  readonly caller?: ForwardedCaller
}

/** A caller on whose behalf a client connects, so that the brokers see the caller's address and certificate. */
export interface ForwardedCaller {
  readonly address: string
  /**
   * The principal of the caller's certificate, for example `User:CN=ann`. Null if the caller authenticates with SASL,
   * or not at all.
   */
  readonly principal: string | null
  /** The address and the principal, signed by the broker that hosts the service. */
  readonly signed: Uint8Array
}

/**
 * The bytes that brokers have received and sent since they started. The Kafka protocol does not expose these counts.
 */
export interface Traffic {
  /** The number of brokers included in the totals. */
  readonly brokers: number
  readonly inBytes: number
  readonly outBytes: number
}
