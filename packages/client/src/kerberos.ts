/**
 * The option `kerberos`: authenticates the connections of a client with SASL GSSAPI. The Kerberos code is loaded on
 * first use.
 */
import type { Gssapi, KerberosClient } from '@ottla/base/gssapi'
import type { Clock, Timers } from '@ottla/base/time'
import { AuthenticationError, ConnectionClosedError } from './errors.ts'
import type { CustomSaslOptions } from './sasl.ts'

/**
 * Authenticates with Kerberos (SASL GSSAPI). Needs Linux and MIT's `libgssapi_krb5`. The library
 * reads `/etc/krb5.conf`, or the file that KRB5_CONFIG names.
 */
export interface KerberosOptions {
  /**
   * The client's principal, such as `orders@EXAMPLE.COM`. Required with `keytab`. Default: the principal of the ticket
   * cache.
   */
  readonly principal?: string
  /**
   * The path of a keytab, with which the client obtains and renews its own tickets. Default: it uses the ticket cache.
   */
  readonly keytab?: string
  /** The ticket cache that `kinit` fills. Default: KRB5CCNAME, or the cache that krb5.conf names. */
  readonly ticketCache?: string
  /** The first component of the brokers' principals, as in `kafka/HOST@REALM`. Default: `kafka`. */
  readonly serviceName?: string
}

export interface KerberosPorts {
  readonly clock: Clock
  readonly timers: Timers
  /** Default: the system's library. */
  readonly openGssapi?: () => Promise<Gssapi>
}

/** Throws TypeError. */
export function checkKerberos(options: KerberosOptions): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError('Invalid kerberos: pass { principal, keytab }, or {} to use the ticket cache')
  for (const name of ['principal', 'keytab', 'ticketCache', 'serviceName'] as const) {
    const value: unknown = options[name]
    if (value !== undefined && (typeof value !== 'string' || value === ''))
      throw new TypeError(`Invalid kerberos.${name}: it must be a string that is not empty`)
  }
  if (options.keytab !== undefined && (options.principal === undefined || options.ticketCache !== undefined))
    throw new TypeError('Invalid kerberos: a keytab needs a principal, and excludes ticketCache')
}

export class KerberosSasl implements CustomSaslOptions, AsyncDisposable {
  readonly mechanism = 'GSSAPI'
  readonly #options: KerberosOptions
  readonly #ports: KerberosPorts
  #client: Promise<KerberosClient> | null = null

  constructor(options: KerberosOptions, ports: KerberosPorts) {
    this.#options = options
    this.#ports = ports
  }

  readonly authenticate: CustomSaslOptions['authenticate'] = async ({ host, port, send }) => {
    this.#client ??= this.#open()
    const { GssapiError } = await import('@ottla/base/gssapi')
    const { serviceName = 'kafka', principal } = this.#options
    const isRejection = (error: unknown): boolean => error instanceof AuthenticationError
    try {
      await (await this.#client).authenticate({ ...this.#options, serviceName }, { host, send, isRejection })
    } catch (cause) {
      if (!(cause instanceof GssapiError)) throw cause
      const who = principal === undefined ? 'with the Kerberos ticket cache' : `as "${principal}"`
      const text = `Cannot authenticate to ${host}:${port} ${who}: ${cause.message}`
      throw cause.isTransient ? new ConnectionClosedError(text, { cause }) : new AuthenticationError(text, { cause })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const client = await this.#client
    client?.[Symbol.dispose]()
  }

  async #open(): Promise<KerberosClient> {
    const { KerberosClient, NodeGssapi } = await import('@ottla/base/gssapi')
    const { clock, timers, openGssapi } = this.#ports
    return new KerberosClient({ gssapi: (await openGssapi?.()) ?? new NodeGssapi(timers), clock, timers })
  }
}
