/**
 * Runs all cluster links on this broker: fetches from the sources for the partitions that the broker leads, and runs
 * the reconcilers while it is the controller. `lifecycle/lazy-links.ts` loads this file when the first link exists.
 */

import { errorMessageOf, getOrInsert, type Random } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import {
  type Connection,
  type ConnectOptions,
  type Listening,
  type ListenOptions,
  MemoryNetwork,
  type Network,
} from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { type ClientTls, securedNetwork } from '@ottla/base/tls'
import { Client, openClient } from '@ottla/client'
import { linkConfigProblem } from '@ottla/config'
import { configuredNames, dynamicConfig, type MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { Partition } from '../partition/partition.ts'
import { Comparison, type Verification, type VerifyRequest } from './comparison.ts'
import { LinkFailures } from './link-failures.ts'
import { LinkReader, type MirroredPartition } from './link-reader.ts'
import { LinkReconciler } from './link-reconciler.ts'
import { isChanged, linkSecurity, linkSettings } from './link-settings.ts'
import type { Mirror, Promotion } from './mirror.ts'

const INSIDE = { host: 'inside', port: 1 }

export interface LinksOptions extends OwnNetworkOptions {
  readonly brokerId: number
  readonly partitions: {
    find(topicId: string, index: number): Partition | undefined
    deleteRecords(partition: Partition, offset: number): Promise<unknown>
  }
  readonly isController: () => boolean
  readonly network: Network
  readonly disk: Pick<Disk, 'readFile'>
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

export interface DescribedMirror {
  readonly link: string
  readonly mirror: Mirror
}

type Values = ReadonlyMap<string, string>

/** An open link. */
interface Open {
  readonly values: Values
  readonly tls: ClientTls | null
  readonly reader: LinkReader
  reconciler: { readonly work: LinkReconciler; readonly source: Client; readonly own: Client } | null
}

/**
 * The polling interval for detecting a controller change, newly opened logs, or a source that has become reachable
 * again.
 */
const CHECK_INTERVAL_MS = 1000
/** Limit on concurrent comparisons. Each has its own connections to all brokers of both clusters. */
const COMPARISONS_MAX = 8

export class Links implements AsyncDisposable {
  readonly #options: LinksOptions
  readonly #open = new Map<string, Open>()
  /** Failures to create a source client, by link. */
  readonly #failures = new Map<string, LinkFailures>()
  readonly #comparisons = new Set<Promise<unknown>>()
  readonly #stop = new AbortController()
  #image: MetadataImage
  #timer: Timer | null = null
  /** The tail of the promise chain that serializes changes to the open links. */
  #changing: Promise<void> = Promise.resolve()
  #isOver = false

  constructor(options: LinksOptions, image: MetadataImage) {
    this.#options = options
    this.#image = image
    this.#check()
  }

  publish(image: MetadataImage): void {
    this.#image = image
    for (const [name, { reader }] of this.#open) reader.publish(this.#ledMirrors(name))
  }

  /** The mirrors that this broker leads. */
  *mirrors(): Generator<DescribedMirror> {
    for (const [link, { reader }] of this.#open) for (const mirror of reader.mirrors) yield { link, mirror }
  }

  /** The TLS settings of the open links, as they were read when each link was opened. */
  tlsSettings(): { readonly link: string; readonly tls: ClientTls }[] {
    return [...this.#open].flatMap(([link, { tls }]) => (tls === null ? [] : [{ link, tls }]))
  }

  /**
   * Compares this cluster with the link's source. Rejects with ProtocolError. The caller must have checked that the
   * link exists or is proposed.
   */
  async verify(request: VerifyRequest): Promise<Verification> {
    if (this.#comparisons.size >= COMPARISONS_MAX) {
      throw new ProtocolError(
        'THROTTLING_QUOTA_EXCEEDED',
        `${COMPARISONS_MAX} cluster link comparisons are already in progress: retry later`,
      )
    }
    const comparing = this.#compare(request, this.#valuesOf(request))
    this.#comparisons.add(comparing)
    try {
      const verification = await comparing
      const pending = verification.differences.filter(({ status, lag }) => status === 'pending' && lag === 0)
      const topics = pending.flatMap(({ name }) => /^settings:(.*)/.exec(name)?.[1] ?? [])
      if (pending.length > 0) this.#open.get(request.link)?.reconciler?.work.wake(topics)
      return verification
    } catch (error) {
      throw new ProtocolError('BROKER_NOT_AVAILABLE', errorMessageOf(error))
    } finally {
      this.#comparisons.delete(comparing)
    }
  }

  /** Runs a comparison with new clients, so that it uses no cached metadata. */
  async #compare(request: VerifyRequest, values: Values): Promise<Verification> {
    await using source = this.#sourceClient(request.link, values)
    await using own = await this.#ownClient(request.link)
    const options = { source, own, values, image: () => this.#image, signal: this.#stop.signal }
    return await new Comparison(request, options).run()
  }

  #valuesOf({ link, proposed }: VerifyRequest): Values {
    if (proposed.length === 0) return dynamicConfig(this.#image, 'link', link).values
    const values = new Map(proposed.map(({ name, value }) => [name, value]))
    const problem = linkConfigProblem(values)
    if (problem !== null) throw new ProtocolError('INVALID_CONFIG', problem)
    return values
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#timer?.cancel()
    this.#stop.abort(new Error('The broker is shutting down'))
    await Promise.allSettled(this.#comparisons)
    await this.#changing
    for (const name of [...this.#open.keys()]) await this.#close(name)
  }

  #check(): void {
    this.#changing = this.#changing.then(async () => await this.#follow())
    void this.#changing.then(() => {
      if (!this.#isOver) this.#timer = this.#options.timers.after(CHECK_INTERVAL_MS, () => this.#check())
    })
  }

  /** Opens and closes links to match the metadata. Never rejects. */
  async #follow(): Promise<void> {
    const names = new Set(configuredNames(this.#image, 'link'))
    for (const [name, { values, reader }] of [...this.#open]) {
      const isGone = !names.has(name) || reader.hasFailed
      if (isGone || isChanged(values, dynamicConfig(this.#image, 'link', name).values)) await this.#close(name)
    }
    for (const [name, failures] of this.#failures) {
      if (names.has(name)) continue
      failures[Symbol.dispose]()
      this.#failures.delete(name)
    }
    for (const name of names) {
      if (this.#isOver) return
      const failures = getOrInsert(this.#failures, name, () => new LinkFailures({ ...this.#options, link: name }))
      try {
        const open = this.#open.get(name) ?? this.#openLink(name)
        open.reader.publish(this.#ledMirrors(name))
        await this.#followController(name, open)
        failures.recovered('connection')
      } catch (error) {
        failures.failed('connection', 'Cannot open a cluster link', error)
      }
    }
  }

  #openLink(name: string): Open {
    const { logger, partitions } = this.#options
    const { values } = dynamicConfig(this.#image, 'link', name)
    const client = this.#sourceClient(name, values)
    const deleteRecords = async (partition: Partition, offset: number) =>
      await partitions.deleteRecords(partition, offset)
    const { tls } = linkSecurity(values, (path) => this.#options.disk.readFile(path))
    const open = {
      values,
      tls,
      reader: new LinkReader({ client, link: name, logger, deleteRecords }),
      reconciler: null,
    }
    this.#open.set(name, open)
    return open
  }

  /**
   * Creates the client of the source cluster. It does not connect yet, because an unavailable source must not prevent
   * the promotion of its mirrors.
   */
  #sourceClient(name: string, values: Values): Client {
    const { network, clock, timers, random, disk } = this.#options
    const { tls, sasl, kerberos } = linkSecurity(values, (path) => disk.readFile(path))
    const ports = { network: tls === null ? network : securedNetwork(network, tls), clock, timers, random }
    const { bootstrap } = linkSettings(values)
    return new Client(
      { bootstrap, clientId: `ottla-link-${name}`, ...(sasl && { sasl }), ...(kerberos && { kerberos }) },
      ports,
    )
  }

  async #ownClient(name: string): Promise<Client> {
    const { clock, timers, random, ownAddress } = this.#options
    const ports = { network: new OwnNetwork(this.#options), clock, timers, random }
    return await openClient({ bootstrap: ownAddress(), clientId: `link-${name}`, ports })
  }

  async #followController(name: string, open: Open): Promise<void> {
    const { isController, logger } = this.#options
    if (isController() === (open.reconciler !== null)) return
    if (open.reconciler !== null) return await this.#stopReconciler(open)
    const source = this.#sourceClient(name, open.values)
    const own = await this.#ownClient(name)
    const settings = linkSettings(open.values)
    const image = () => this.#image
    const work = new LinkReconciler({ link: name, settings, source, own, image, isController, logger })
    open.reconciler = { work, source, own }
  }

  async #stopReconciler(open: Open): Promise<void> {
    const { reconciler } = open
    open.reconciler = null
    await reconciler?.work[Symbol.asyncDispose]()
    await reconciler?.source[Symbol.asyncDispose]()
    await reconciler?.own[Symbol.asyncDispose]()
  }

  async #close(name: string): Promise<void> {
    const open = this.#open.get(name)!
    this.#open.delete(name)
    await this.#stopReconciler(open)
    await open.reader[Symbol.asyncDispose]()
  }

  #ledMirrors(link: string): MirroredPartition[] {
    const { brokerId, partitions } = this.#options
    const topics = this.#image.topicsById.values().filter(({ configs }) => configs.get('mirror.link') === link)
    return [...topics].flatMap((topic) => {
      const sourceId = topic.configs.get('mirror.source.id')!
      const promotion = (topic.configs.get('mirror.promote') ?? null) as Promotion
      return topic.partitions.flatMap(({ index, leader }) => {
        const partition = leader === brokerId ? partitions.find(topic.id, index) : undefined
        return partition?.isLeader === true ? [{ partition, sourceId, promotion }] : []
      })
    })
  }
}

interface OwnNetworkOptions {
  readonly timers: Timers
  /** The network for connections to other brokers. */
  readonly peers: Network
  /** This broker's inter-broker address, as HOST:PORT. */
  readonly ownAddress: () => string
  /** Serves a connection from this broker to itself. */
  readonly serveLoopback: (connection: Connection) => void
}

/**
 * The network through which a link reaches its own cluster. Connections to this broker need no socket and no
 * authentication, because a single broker may have only authenticated listeners and no inter-broker user.
 */
class OwnNetwork implements Network {
  readonly #options: OwnNetworkOptions
  readonly #inside: Network
  #listening: Promise<Listening> | null = null

  constructor(options: OwnNetworkOptions) {
    this.#options = options
    this.#inside = new MemoryNetwork({ timers: options.timers }).join(INSIDE.host)
  }

  listen(options: ListenOptions): Promise<Listening> {
    return this.#options.peers.listen(options)
  }

  async connect(options: ConnectOptions): Promise<Connection> {
    const { peers, ownAddress, serveLoopback } = this.#options
    const host = options.host.includes(':') ? `[${options.host}]` : options.host
    if (`${host}:${options.port}` !== ownAddress()) return await peers.connect(options)
    this.#listening ??= this.#inside.listen({ ...INSIDE, accept: serveLoopback })
    await this.#listening
    return await this.#inside.connect({ ...options, ...INSIDE })
  }
}
