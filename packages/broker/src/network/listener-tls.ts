/**
 * The certificates of one listener with TLS, from Kafka's `ssl.*` settings. Notices when a file has changed, and reads it again
 * once it has stopped changing: the next connections get the new certificate. Files that cannot be used change nothing. Also
 * makes the principals of clients from their certificates.
 */

import { X509Certificate } from 'node:crypto'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import {
  type ClientTls,
  clientTls,
  refusalOfItself,
  type ServerTls,
  serverTls,
  TlsSettingsError,
  type TlsSources,
} from '@ottla/base/tls'
import { type BrokerConfig, ConfigError } from '@ottla/config'
import { ANONYMOUS } from '../handlers/request/client-identity.ts'
import { subjectName } from '../security/distinguished-name.ts'
import { PrincipalRuleError, PrincipalRules } from '../security/principal-rules.ts'

/** Between two looks at the files, in ms. */
export const CERTIFICATE_CHECK_MS = 10_000
/** A file that has not changed for this time, in ms, is taken as written to its end. */
export const CERTIFICATE_SETTLED_MS = 1_000

/** Paths of files, each with the time of its last change. Null where the file is missing or out of reach. */
type FileTimes = ReadonlyMap<string, bigint | null>

export interface ListenerTlsOptions {
  /** The name of the listener. */
  readonly name: string
  readonly config: () => BrokerConfig
  /** Whether clients log in after the handshake. Then SASL names them, not their certificates. */
  readonly hasSasl: boolean
  /** Whether other brokers connect to it, with the same settings on their side. */
  readonly isBetweenBrokers: boolean
  /** Whether the cluster has other brokers, which may connect while `inter.broker.listener.name` changes. */
  readonly hasPeers: boolean
  readonly files: Pick<Disk, 'readFile' | 'stat'>
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class ListenerTls implements Disposable {
  readonly #options: ListenerTlsOptions
  readonly #principals: PrincipalRules
  #settings: ServerTls
  #peer: ClientTls
  /** Made when first asked for. */
  #visitor: ClientTls | null = null
  /** The files that were read. */
  #files: FileTimes = new Map()
  /** What the last look has found, if the files had changed. */
  #changing: FileTimes | null = null
  #isExpiryTold = false
  #timer: Timer | null = null

  /** Throws ConfigError. */
  constructor(options: ListenerTlsOptions) {
    this.#options = options
    try {
      this.#principals = new PrincipalRules(options.config().listenerText(options.name, 'ssl.principal.mapping.rules')!)
      ;[this.#settings, this.#peer] = this.#read()
    } catch (error) {
      if (!(error instanceof TlsSettingsError || error instanceof PrincipalRuleError)) throw error
      throw new ConfigError([`Cannot open listener "${options.name}" with TLS: ${error.message}`])
    }
    if (this.#settings.clientCertificate !== 'none' && this.#settings.trusted === null) {
      const why = 'accepts clients with a certificate of any public authority: set ssl.truststore.location'
      options.logger.warn(`Listener ${options.name} ${why}`)
    }
    this.#tellExpiry()
    this.#checkLater(CERTIFICATE_CHECK_MS)
  }

  /** A new object after a change. */
  get settings(): ServerTls {
    return this.#settings
  }

  /** For connections to the same listener of other brokers. */
  get peer(): ClientTls {
    return this.#peer
  }

  /**
   * For a client in the process of the broker that connects for somebody else: it has no certificate, as that would give it the
   * rights of a broker, and it also trusts the certificate of this listener. A new object after a change.
   */
  get visitor(): ClientTls {
    this.#visitor ??= { ...this.#peer, identity: null, trusted: trustedWithOwn(this.#settings) }
    return this.#visitor
  }

  /** Null if no rule matches the name in the certificate. */
  principalOf(certificate: Buffer): string | null {
    if (this.#options.hasSasl) return ANONYMOUS
    const name = this.#principals.nameOf(subjectName(certificate))
    return name === null ? null : `User:${name}`
  }

  #read(): [ServerTls, ClientTls] {
    const { name, config, files, hasSasl, isBetweenBrokers, hasPeers } = this.#options
    const seen = new Map<string, bigint | null>()
    this.#files = seen
    const clientAuth = config().clientAuth(name, { hasSasl })
    const setting = (wanted: string): string | null =>
      wanted === 'ssl.client.auth' ? clientAuth : config().listenerText(name, wanted)
    const sources: TlsSources = {
      // A trust store that nothing uses need not be readable.
      setting: (wanted) =>
        wanted.startsWith('ssl.truststore.') && !hasPeers && clientAuth === 'none' ? null : setting(wanted),
      readFile: (path) => {
        // Before the file is read: a change during the reading is noticed later.
        seen.set(path, this.#changedAt(path))
        return files.readFile(path)
      },
    }
    const settings = serverTls(sources)
    const refusal = isBetweenBrokers ? refusalOfItself(settings) : null
    if (refusal !== null) throw new TlsSettingsError(`brokers could not connect to each other: ${refusal}`)
    return [settings, clientTls(sources)]
  }

  #changedAt(path: string): bigint | null {
    try {
      return this.#options.files.stat(path)?.modifiedNs ?? null
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      return null
    }
  }

  #checkLater(delayMs: number): void {
    this.#timer = this.#options.timers.after(delayMs, () => {
      this.#check()
      this.#tellExpiry()
      this.#checkLater(this.#changing === null ? CERTIFICATE_CHECK_MS : CERTIFICATE_SETTLED_MS)
    })
  }

  #check(): void {
    const found = new Map(this.#files.keys().map((path) => [path, this.#changedAt(path)]))
    const isSettled = isSame(found, this.#changing)
    this.#changing = isSettled || isSame(found, this.#files) ? null : found
    if (isSettled) this.#readAgain()
  }

  #readAgain(): void {
    const { name, clock, logger } = this.#options
    try {
      const [settings, peer] = this.#read()
      const [oldEndMs, newEndMs] = [endMsOf(this.#settings), endMsOf(settings)]
      if (newEndMs <= clock.wallMs() && newEndMs < oldEndMs) throw new TlsSettingsError('the new one has expired')
      const isApart = this.#options.isBetweenBrokers && !isAccepted(this.#settings, settings)
      ;[this.#settings, this.#peer, this.#visitor] = [settings, peer, null]
      this.#isExpiryTold = false
      logger.info(`Listener ${name} uses the changed certificates from now on`, taskFields('certificate-reload', name))
      if (isApart) logger.warn(APART)
    } catch (error) {
      if (!(error instanceof TlsSettingsError)) throw error
      logger.error(
        `Listener ${name} keeps its old certificates: ${error.message}`,
        taskFields('certificate-reload', name),
      )
    }
  }

  #tellExpiry(): void {
    const { name, clock, logger } = this.#options
    if (this.#isExpiryTold || endMsOf(this.#settings) > clock.wallMs()) return
    this.#isExpiryTold = true
    logger.error(
      `The certificate of listener ${name} has expired, so clients refuse it: replace the key store`,
      taskFields('certificate-reload', name),
    )
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }
}

const APART =
  'This broker and those with the old certificates do not accept each other any more: replace the certificates of the others now, and next time let all brokers trust both authorities first'

/** Whether a broker with the settings before the change, and one with those after it, accept each other. */
function isAccepted(before: ServerTls, after: ServerTls): boolean {
  const [old, changed] = [
    { ...before, trusted: after.trusted },
    { ...after, trusted: before.trusted },
  ]
  return refusalOfItself(old) === null && refusalOfItself(changed) === null
}

function isSame(one: FileTimes, other: FileTimes | null): boolean {
  return other !== null && one.entries().every(([path, changedAt]) => other.get(path) === changedAt)
}

/** Null if the public authorities are enough. */
function trustedWithOwn(settings: ServerTls): string | null {
  const { identity, trusted } = settings
  if (trusted === null && refusalOfItself({ ...settings, clientCertificate: 'none' }) === null) return null
  return [trusted ?? '', identity!.chain].join('\n')
}

/** When the listener's own certificate expires. */
function endMsOf({ identity }: ServerTls): number {
  return new X509Certificate(identity!.chain).validToDate.getTime()
}
