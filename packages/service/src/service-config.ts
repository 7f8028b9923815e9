/** What the console must know of the brokers and of its own rules. Plain data: it is copied to the thread of the console. */

import type { ClientTls, TlsIdentity } from '@ottla/base/network/tls/tls-settings.ts'
import type { MaskRules } from '@ottla/insight/records.ts'

export interface ConsoleSettings {
  /** For callers at an address of the console's own. */
  readonly cluster: ClusterAddress
  /**
   * For callers at a listener for clients, by its name: they are the same users there, with the same rights, and the console asks the
   * brokers at this listener.
   */
  readonly listeners?: Readonly<Record<string, ClusterAddress>>
  /** Refuse everything that changes something. */
  readonly readOnly: boolean
  /** Callers must give it, unless the cluster has logins. Null: then only this machine is served. */
  readonly token: string | null
  /** Where the schemas of records are. Without it, records with a schema show as hex. */
  readonly registry?: RegistryAddress | null
  readonly masks?: MaskRules
}

export interface RegistryAddress {
  readonly url: string
  /** `USER:PASSWORD`, or null. */
  readonly login: string | null
  /** Is sent instead of a login. */
  readonly token?: string | null
}

export interface ClusterAddress {
  /** HOST:PORT, separated by commas. */
  readonly bootstrap: string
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

/** What holds for callers at this listener; without one for those at an address of the console's own. */
export function settingsAt(settings: ConsoleSettings, listener: string | undefined): ConsoleSettings {
  const cluster = listener === undefined ? undefined : settings.listeners?.[listener]
  return cluster === undefined ? settings : { ...settings, cluster }
}
