/**
 * Runs the checks of a broker's own conditions: certificates that expire, disks that fill, strays that wait for an
 * operator, and other brokers that it cannot connect to or that have other security settings.
 */
import { bytesText } from '@ottla/base'
import { taskFields } from '@ottla/base/logging'
import type { Timer } from '@ottla/base/time'
import type { CertificateUse, CertificateWatch, Expiry } from '../conditions/certificate-watch.ts'
import { DiskForecast } from '../conditions/disk-forecast.ts'
import { reasonOf, type StrayReason } from '../partition/storage/stray-rules.ts'
import type { Assembly } from './assembly.ts'
import { readPem, storeFilesOf } from './store-certificates.ts'

const CHECK_MS = 10_000
/** The broker removes all other strays by itself. */
const KEPT: readonly StrayReason[] = ['unknown-partition', 'other-lineage', 'unknown-origin']

export class ConditionChecks implements Disposable {
  readonly #parts: Assembly
  /** Null until the broker uses a certificate, because a broker without TLS does not load that code. */
  #certificates: CertificateWatch | null = null
  readonly #disks: readonly DiskForecast[]
  /** The last content of each of the store's files. It applies while a file cannot be read. */
  readonly #files = new Map<string, string>()
  #keptStrays = 0
  #timer: Timer | null = null

  constructor(parts: Assembly) {
    const { ports, storage, partitions } = parts
    this.#parts = parts
    this.#disks = storage.directories.map((directory) => {
      const freeBytes = (): number | null => {
        const { usableBytes, totalBytes } = directory.space()
        return totalBytes < 0 || this.#isReceivingReplicas()
          ? null
          : usableBytes - partitions.reserves.of(directory).bytes
      }
      return new DiskForecast({ ...ports, path: directory.path, freeBytes })
    })
  }

  get expiries(): readonly Expiry[] {
    return this.#certificates?.expiries ?? []
  }

  /** Checks now, and then periodically until disposal. */
  start(): void {
    void this.#checkCertificates()
    for (const disk of this.#disks) disk.check()
    this.#checkStrays()
    this.#parts.peerFailures.check()
    this.#parts.current.securityDifferences.check()
    this.#timer = this.#parts.ports.timers.after(CHECK_MS, () => this.start())
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  async #checkCertificates(): Promise<void> {
    const { ports, config } = this.#parts
    const uses = () => this.#certificateUses()
    if (this.#certificates === null && uses().length > 0) {
      // An upgrade may have replaced the file, which must not end the process.
      const module = await import('../conditions/certificate-watch.ts').catch(() => null)
      if (module === null) return
      this.#certificates ??= new module.CertificateWatch({
        ...ports,
        uses,
        warningMs: config().int('certificate.expiry.warning.ms'),
      })
    }
    this.#certificates?.check()
  }

  #checkStrays(): void {
    const { partitions, image, ports } = this.#parts
    const all = partitions.directories.flatMap((directory) => partitions.strays.knownIn(directory))
    const kept = all.filter((stray) => KEPT.includes(reasonOf(stray, image())))
    if (kept.length === this.#keptStrays) return
    this.#keptStrays = kept.length
    const task = taskFields('strays')
    if (kept.length === 0) return ports.logger.info('No stray waits for an operator', { event: 'strays.gone', ...task })
    const size = bytesText(kept.reduce((sum, { bytes }) => sum + bytes, 0))
    const what =
      kept.length === 1 ? 'A stray partition directory takes' : `${kept.length} stray partition directories take`
    ports.logger.warn(`${what} ${size}, and will not be removed automatically. Run: ottla broker strays`, {
      event: 'strays.kept',
      ...task,
    })
  }

  #isReceivingReplicas(): boolean {
    const { partitions, brokerId } = this.#parts
    return partitions.all().some(({ image }) => image.addingReplicas?.includes(brokerId) === true)
  }

  #certificateUses(): CertificateUse[] {
    const { listeners, links, config } = this.#parts
    const { cert, ca } = storeFilesOf(config())
    return [
      ...listeners.certificates.map(({ name, settings: { identity, trusted } }) => {
        const paths = ['keystore', 'truststore'].map((store) => config().listenerText(name, `ssl.${store}.location`))
        return { user: `listener ${name}`, chain: identity!.chain, trusted, ...remedyFor(paths) }
      }),
      ...listeners.providerCertificates.map(({ listener, tls: { identity, trusted } }) => {
        const remedy = 'Replace its file, and restart the broker'
        return {
          user: `the identity provider of listener ${listener}`,
          chain: identity?.chain ?? null,
          trusted,
          remedy,
        }
      }),
      ...links.tlsSettings().map(({ link, tls: { identity, trusted } }) => {
        return { user: `link ${link}`, chain: identity?.chain ?? null, trusted, remedy: 'Set a new store on the link' }
      }),
      ...(cert === null && ca === null
        ? []
        : [{ user: 'metadata.store', chain: this.#read(cert), trusted: this.#read(ca), ...remedyFor([cert, ca]) }]),
    ]
  }

  #read(path: string | null): string | null {
    if (path === null) return null
    const text = readPem(this.#parts.ports.certificateFiles, path)
    if (text !== null) this.#files.set(path, text)
    return this.#files.get(path) ?? null
  }
}

/** systemd copies the files of `LoadCredential` only when it starts the service. */
function remedyFor(paths: readonly (string | null)[]): Pick<CertificateUse, 'remedy'> {
  const isCopy = paths.some((path) => path?.startsWith('/run/credentials/'))
  return isCopy ? { remedy: "Replace the file that the unit's LoadCredential names, and restart the broker" } : {}
}
