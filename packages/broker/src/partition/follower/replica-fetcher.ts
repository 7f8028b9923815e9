/**
 * Fetches all partitions that this broker follows from one leader, in a loop with one fetch session, and appends the
 * records. At most one fetch is in flight.
 *
 * Each fetch reports the follower's fsynced offset to the leader. A replica that is in sync fetches ahead of that
 * offset, so that its next fsync has records when it begins. Any other partition is fetched again only after its last
 * append is fsynced, and is removed from the fetch session if that is slow, so that one log does not delay the others.
 * Throttled partitions are removed from the session while the quota is exhausted.
 *
 * Producers with `acks=all` wait until the leader receives the new fsynced offset. Therefore, if an fsync ends while a
 * fetch is waiting at the leader, a second request adds the offset to that fetch immediately. This is called extending
 * the fetch.
 */

import { allocateForReads, type Deferred, deferred, type Random } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Network, NetworkError } from '@ottla/base/network'
import type { WithProbes } from '@ottla/base/probes'
import { exponentialBackoffMs, pause, type Timer, type Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import { errorName, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DescribeClock } from '@ottla/protocol/apis/10021-describe-clock.ts'
import { LogOfflineError } from '@ottla/storage'
import type { ClockReport, DeletionClock } from '../../cluster/clock/deletion-clock.ts'
import type { BrokerSession } from '../../cluster/membership/broker-session.ts'
import { type FetchOutcome, fetchOutcome, isNewTieredReplica, leaderRange } from './fetch-outcome.ts'
import { type FollowedPartition, OutOfSpaceError } from './followed-partition.ts'
import { type FetchBytes, type Followed, FollowedSet, type FollowedSetOptions } from './followed-set.ts'

export interface ReplicaFetcherOptions extends FollowedSetOptions, WithProbes {
  /**
   * Each fetch carries the broker epoch, so that the leader ignores fetches from an earlier incarnation of this broker
   * (KIP-903).
   */
  readonly session: BrokerSession
  readonly leaderId: number
  /** The leader's inter-broker address; undefined while it is unknown. */
  readonly address: () => { readonly host: string; readonly port: number } | undefined
  readonly settings: () => ReplicaFetchSettings
  /**
   * Called when the leader's address has refused two consecutive connections, which indicates that the leader is down.
   */
  readonly onRefused: (leaderId: number) => void
  /** Absent if the broker's clock is not checked. */
  readonly compareClocks?: DeletionClock['compareWith'] | undefined
  readonly network: Network
  readonly timers: Timers
  readonly random: Random
  readonly logger: Logger
}

export interface ReplicaFetchSettings extends FetchBytes {
  /** `replica.fetch.wait.max.ms`. The following fields also correspond to broker settings. */
  readonly waitMaxMs: number
  readonly minBytes: number
  readonly backoffMs: number
  readonly socketTimeoutMs: number
  /** `follower.fetch.last.tiered.offset.enable`. */
  readonly skipsUploaded?: boolean
}

type FetchPart = Omit<RequestInputOf<typeof Fetch>, 'minBytes'>
type FetchResponse = ResponseOf<typeof Fetch>
type PartitionResponse = FetchResponse['responses'][number]['partitions'][number]

/** The first Fetch version that has topic ids, the broker epoch, and the follower's high watermark. */
const FETCH_VERSION_MIN = 17
/**
 * How long the next fetch waits for the appends of the previous fetch. A partition whose append takes longer is omitted
 * from the next fetch.
 */
const SYNC_WAIT_MS = 10
/**
 * The same for partitions that fetch ahead. An fsync that ends within this time is reported by the next fetch, which
 * saves a request.
 */
const AHEAD_WAIT_MS = 1
/**
 * No partition fetches ahead for a while after an append was fsynced in less than `syncMs`. Such a disk is fast, and
 * longer times come from a busy processor, which the additional requests would slow down further.
 */
const FAST_DISK = { syncMs: 2, rememberedMs: 10_000 }
/**
 * The `maxWaitMs` of a fetch that omits a partition and cannot be extended later. It is short because the omitted
 * partition will soon be ready again.
 */
const INCOMPLETE_WAIT_MS = 5
/**
 * The minimum interval between requests that add partitions to a pending fetch, so that partitions are added in
 * batches.
 */
const EXTENSION_PAUSE_MS = 2
/**
 * The connect timeout. The kernel retransmits with exponential backoff, so a new connection attempt succeeds sooner
 * than a longer wait would.
 */
const CONNECT_MS_MAX = 5_000
const RECONNECT_BACKOFF = { firstMs: 50, maxMs: 1000 }
/**
 * The maximum interval between two fetches from a leader. The quota is also rechecked at this interval, because it may
 * have been raised.
 */
const FETCH_INTERVAL_MS_MAX = 1000
const NO_MEMORY = Buffer.alloc(0)
/**
 * The minimum size of a response that uses the reusable buffer. Smaller responses, such as empty fetch responses and
 * responses of other APIs, use newly allocated buffers.
 */
const REUSED_BYTES_MIN = 4096

/**
 * The number of consecutive refused connections, tens of milliseconds apart, after which the leader is reported as
 * down. A broker that is starting is not falsely reported, because it binds its listeners before it leads any
 * partition.
 */
const REFUSED_CONNECTIONS_MAX = 2

/** Whether the connection was refused. */
export function isRefused(error: unknown): boolean {
  return error instanceof NetworkError && error.code === 'ECONNREFUSED'
}

/** The leader rejected the partition's fetch. The reason has been logged. */
class FetchRejectedError extends Error {}

export class ReplicaFetcher implements AsyncDisposable {
  readonly #options: ReplicaFetcherOptions
  readonly #followed: FollowedSet
  readonly #stop = new AbortController()
  #connection: BrokerConnection | null = null
  #failures = 0
  #refusals = 0
  /**
   * A liveness counter for the leader. It is incremented by each complete response, and by each check that finds new
   * bytes of a partial response.
   */
  responseCount = 0
  /** The number of bytes received on the connection as of the last `notePart` call. */
  #receivedBytes = 0
  /**
   * The buffer that is reused for all responses. With a new buffer for each response, garbage collection would take a
   * fifth of the broker's time.
   */
  #memory = NO_MEMORY
  /** Whether the leader can add partitions to a waiting fetch. Older versions cannot. */
  #takesExtensions = false
  /** `replica.fetch.response.max.bytes`, or 0 if the leader is of an older version, or has created no fetch session. */
  #aheadBytesMax = 0
  /** The bytes of `appendAhead` calls that are not fsynced yet. */
  #aheadBytes = 0
  #fastSyncAtMs = Number.NEGATIVE_INFINITY
  /** Whether a fetch is in flight to which partitions can be added. */
  #isExtensible = false
  /**
   * The number of partitions that are querying the leader's offsets. Their ListOffsets requests would be queued behind
   * a waiting fetch, and would block the requests that extend that fetch.
   */
  #resetCount = 0
  /** The new replicas that have tried to skip the uploaded records. After a failure, a replica copies them instead. */
  readonly #skipAttempts = new WeakSet<FollowedPartition>()
  /** Whether a call of `#extendFetches` is scheduled. */
  #isExtending = false
  #extensionPause: Timer | null = null
  /** Resolves when a partition may be ready to be fetched. */
  #maybeReady: Deferred<void> = deferred()
  readonly #running: Promise<void>

  constructor(options: ReplicaFetcherOptions) {
    this.#options = options
    this.#followed = new FollowedSet(options)
    this.#running = this.#run()
  }

  get count(): number {
    return this.#followed.count
  }

  /**
   * Starts to fetch the partition from its current position. If the partition is already followed, it is fetched again
   * immediately.
   */
  add(partition: FollowedPartition): void {
    this.#followed.add(partition)
    this.#noteReady()
  }

  remove(partition: FollowedPartition): void {
    if (this.#isFollowing(partition)) this.#followed.remove(partition)
  }

  /** Marks the partition as changed, so that the next fetch reports its new state to the leader. */
  changed(partition: FollowedPartition): void {
    const followed = this.#followed.get(partition)
    if (followed?.partition === partition) this.#followed.changed(followed)
  }

  /**
   * Checks whether part of a response has arrived. Called periodically, so that a leader that sends a large response
   * over a slow network is not considered unresponsive.
   */
  notePart(): void {
    const { receivedBytes = 0 } = this.#connection ?? {}
    if (receivedBytes > this.#receivedBytes) this.responseCount++
    this.#receivedBytes = receivedBytes
  }

  /**
   * Called when the leader is unresponsive. A new connection may take another network route, or be refused, which shows
   * that the leader is down.
   */
  reconnect(): void {
    this.#connection?.giveUp('the leader is unresponsive')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('The broker is stopping'))
    this.#extensionPause?.cancel()
    this.#maybeReady.resolve()
    await this.#connection?.[Symbol.asyncDispose]()
    await this.#running
  }

  #isFollowing(partition: FollowedPartition): boolean {
    return this.#followed.get(partition)?.partition === partition
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const isAnyReady = this.#prepareFetch()
      if (!isAnyReady && !(await this.#waitUntilReady())) continue
      try {
        await this.#fetch(isAnyReady)
        this.#failures = 0
        this.#refusals = 0
      } catch (error) {
        await this.#reconnectLater(error)
      }
    }
  }

  /**
   * Selects the partitions of the next fetch, and returns false if there are none. A partition with unsynced records is
   * omitted until they are fsynced.
   */
  #prepareFetch(): boolean {
    for (const followed of this.#followed.prepareFetch())
      this.#finish(followed, followed.partition.followerRole.settled())
    return this.#followed.isAnyReady
  }

  /**
   * Waits until a partition may be ready. Returns true if an empty fetch is due as a heartbeat, because a throttle or a
   * slow local disk has prevented fetches long enough that the leader would otherwise be considered unresponsive.
   */
  async #waitUntilReady(): Promise<boolean> {
    const { quota, clock, timers } = this.#options
    const { count, isHeldBack } = this.#followed
    const waitMs = isHeldBack
      ? Math.min(quota.waitMs(clock.monotonicMs()), FETCH_INTERVAL_MS_MAX)
      : FETCH_INTERVAL_MS_MAX
    let isOverdue = false
    const end = (): void => {
      isOverdue = waitMs === FETCH_INTERVAL_MS_MAX
      this.#maybeReady.resolve()
    }
    const timer = count === 0 ? null : timers.after(waitMs, end)
    await this.#maybeReady.promise
    timer?.cancel()
    this.#maybeReady = deferred()
    return isOverdue && !this.#stop.signal.aborted
  }

  async #fetch(wasAnyReady: boolean): Promise<void> {
    const connection = await this.#connected()
    this.#stop.signal.throwIfAborted()
    // Connecting takes time, so the partitions may have a different leader by now, possibly this broker. If no
    // partition was ready even before the connection attempt, this fetch is only a heartbeat (see `#waitUntilReady`).
    if (!this.#prepareFetch() && wasAnyReady) return
    const { session, isAnyWorking, isAnyReady } = this.#followed
    const request = session.next()
    // The leader closes a fetch session that has no partitions.
    this.#isExtensible = this.#takesExtensions && session.isOpen && isAnyReady && this.#resetCount === 0
    const isShort = session.hasUnsent || (isAnyWorking && !this.#isExtensible)
    const maxWaitMs = isShort ? INCOMPLETE_WAIT_MS : this.#options.settings().waitMaxMs
    let response: FetchResponse
    try {
      response = await this.#request(connection, { ...request, maxWaitMs })
    } finally {
      this.#endExtensions()
    }
    this.responseCount++
    this.#takesExtensions = response.isExtensible
    this.#aheadBytesMax =
      response.readsAhead && response.sessionId !== 0 ? this.#options.settings().responseBytesMax : 0
    if (response.errorCode !== 0) {
      // The leader has evicted the session, or never created it, so the next request is a full fetch.
      session.reset()
      return
    }
    session.handleResponse(response.sessionId)
    // Release the buffer if the leader returned no records after the full `maxWaitMs`. An empty response after a short
    // wait does not show that the leader is idle, because the omitted partitions may have records.
    if (response.responses.length === 0 && !isShort) this.#memory = NO_MEMORY
    await this.#handleResponse(response)
  }

  #request(connection: BrokerConnection, request: FetchPart): Promise<FetchResponse> {
    const { localBrokerId: replicaId, session, settings } = this.#options
    const { minBytes, responseBytesMax: maxBytes, socketTimeoutMs: timeoutMs } = settings()
    // The request needs no abort listener, because disposal closes the connection.
    return connection.request(
      Fetch,
      { ...request, replicaState: { replicaId, replicaEpoch: session.epoch }, minBytes, maxBytes },
      { versionMin: FETCH_VERSION_MIN, timeoutMs },
    )
  }

  /**
   * Returns the buffer for a response. The buffer can be reused because at most one fetch is in flight, and the records
   * of a response are appended before the next fetch is sent.
   */
  #memoryFor(bytes: number): Buffer {
    if (bytes < REUSED_BYTES_MIN) return Buffer.allocUnsafe(bytes)
    if (this.#memory.length < bytes) this.#memory = allocateForReads(2 ** Math.ceil(Math.log2(bytes)))
    return this.#memory
  }

  /**
   * Appends the fetched records, and waits briefly for the fsyncs. A partition that takes longer is fetched later. Each
   * partition is checked against the request directly before its append, so it may change between two turns as it may
   * while the fetch is in flight.
   */
  async #handleResponse(response: FetchResponse): Promise<void> {
    const { timers, clock, probes } = this.#options
    const rememberedMs = probes?.knob('follower.fast-disk-ms') ?? FAST_DISK.rememberedMs
    const isDiskFast = clock.monotonicMs() - this.#fastSyncAtMs < rememberedMs
    let enough: Deferred<void> | null = null
    let workingCount = 0
    let waitMs = SYNC_WAIT_MS
    const finished = (): void => {
      if (--workingCount === 0) enough?.resolve()
    }
    for (const { topicId, partitions } of response.responses) {
      for (const one of partitions) {
        if (!timers.scheduler.hasTime('replication')) await timers.scheduler.next('replication')
        const name = { topicId, index: one.partitionIndex }
        const followed = this.#followed.get(name)
        if (followed === undefined) continue
        this.#followed.changed(followed)
        const outcome = fetchOutcome(followed.partition, this.#followed.session.lastSent(name), one)
        const sync = outcome === 'records' ? this.#appendAhead(followed, one) : null
        const work = sync ?? this.#handlePartition(followed, one, outcome)
        if (work === null) continue
        const isAhead = sync !== null && !isDiskFast
        if (isAhead) waitMs = AHEAD_WAIT_MS
        this.#followed.setState(followed, isAhead ? 'syncing' : 'working')
        workingCount++
        this.#finish(followed, work, finished)
      }
    }
    if (workingCount === 0) return
    enough = deferred()
    const timer = timers.after(waitMs, enough.resolve)
    await enough.promise
    timer.cancel()
  }

  /**
   * Appends the records and returns their fsync, if the partition can be fetched again meanwhile. Otherwise does
   * nothing.
   */
  #appendAhead(followed: Followed, response: PartitionResponse): Promise<void> | null {
    const bytes = response.records!.length
    if (this.#aheadBytes + bytes > this.#aheadBytesMax) return null
    const sync = followed.partition.followerRole.appendAhead(response.records!, response)
    if (sync === null) return null
    this.#followed.countThrottled(followed, bytes)
    this.#aheadBytes += bytes
    const { clock } = this.#options
    const beganMs = clock.monotonicMs()
    const release = (): void => {
      this.#aheadBytes -= bytes
      if (clock.monotonicMs() - beganMs < FAST_DISK.syncMs) this.#fastSyncAtMs = beganMs
    }
    void sync.then(release, release)
    return sync
  }

  /** Handles the fetch response for one partition. Returns null if it starts no asynchronous work. */
  #handlePartition(followed: Followed, response: PartitionResponse, outcome: FetchOutcome): Promise<void> | null {
    const { partition } = followed
    const { divergingEpoch, logStartOffset, recoveredEpoch, records } = response
    if (this.#shouldSkipUploaded(partition, outcome)) {
      this.#skipAttempts.add(partition)
      return this.#resetToLeader(partition, recoveredEpoch, { skipsUploaded: true })
    }
    switch (outcome) {
      case 'stale':
        return null
      case 'unsynced':
        return partition.followerRole.settled()
      case 'out of range':
      case 'moved to tiered storage':
      case 'rejected':
        return this.#handleRejection(partition, response, outcome)
      case 'diverged':
        return partition.followerRole.truncateToShared({ ...divergingEpoch, logStartOffset, recoveredEpoch })
      case 'records':
        this.#followed.countThrottled(followed, records!.length)
        return partition.followerRole.appendFetched([records!], response)
      case 'start moved':
        return partition.followerRole.appendFetched([], response)
      case 'unchanged':
        partition.followerRole.observeLeader(response)
        return null
    }
  }

  /** A leader that has deleted no uploaded record from its disk yet responds with records, which are skipped too. */
  #shouldSkipUploaded(partition: FollowedPartition, outcome: FetchOutcome): boolean {
    if (outcome !== 'records' && outcome !== 'moved to tiered storage' && outcome !== 'out of range') return false
    const { localBrokerId, settings } = this.#options
    return (
      isNewTieredReplica(partition, localBrokerId) &&
      settings().skipsUploaded === true &&
      !this.#skipAttempts.has(partition)
    )
  }

  async #handleRejection(
    partition: FollowedPartition,
    { errorCode, recoveredEpoch }: PartitionResponse,
    outcome: FetchOutcome,
  ): Promise<void> {
    const name = errorName(errorCode)
    const { topicName: topic, index, leaderEpoch } = partition
    const fields = { topic, partition: index, leaderEpoch, leader: this.#options.leaderId, error: name }
    if (outcome === 'out of range') {
      this.#options.logger.info(
        "The fetch offset of this replica is out of range on the leader; truncating the log, or refetching from the leader's log start offset",
        { event: 'replica.offset-out-of-range', ...fields },
      )
      return this.#resetToLeader(partition, recoveredEpoch)
    }
    if (outcome === 'moved to tiered storage') {
      this.#options.logger.info(
        'The fetch offset has moved to tiered storage; fetching the remaining records from the leader',
        { event: 'replica.offset-moved-to-tiered-storage', ...fields },
      )
      return this.#resetToLeader(partition, recoveredEpoch)
    }
    // The connection was opened before this broker knew that the leader has an authorizer, so this broker did not prove
    // its identity on this connection (peer-network.ts).
    if (name === 'TOPIC_AUTHORIZATION_FAILED')
      this.#connection?.giveUp('the connection is not authenticated as a broker')
    this.#options.logger.debug('The leader rejected a fetch; retrying later', {
      event: 'replica.fetch-rejected',
      ...fields,
    })
    throw new FetchRejectedError()
  }

  async #resetToLeader(
    partition: FollowedPartition,
    recoveredEpoch: number,
    { skipsUploaded = false } = {},
  ): Promise<void> {
    const { leaderEpoch } = partition
    this.#resetCount++
    const listOffset = (timestamp: number): Promise<number> => this.#listOffset(partition, timestamp)
    const range = await leaderRange(partition, listOffset, { skipsUploaded }).finally(() => this.#resetCount--)
    // The partition may have a different leader by now, in which case these offsets are stale.
    if (!this.#isFollowing(partition) || partition.leaderEpoch !== leaderEpoch) return
    if (skipsUploaded && range.startOffset === 0) return
    await partition.followerRole.resetTo({ ...range, recoveredEpoch })
  }

  async #listOffset(partition: FollowedPartition, timestamp: number): Promise<number> {
    const connection = await this.#connected()
    const { topicName: name, index: partitionIndex, leaderEpoch: currentLeaderEpoch } = partition
    const response = await connection.request(ListOffsets, {
      replicaId: this.#options.localBrokerId,
      isolationLevel: 0,
      topics: [{ name, partitions: [{ partitionIndex, currentLeaderEpoch, timestamp }] }],
    })
    const found = response.topics[0]!.partitions[0]!
    if (found.errorCode !== 0)
      throw new Error(`ListOffsets request to the leader failed: ${errorName(found.errorCode)}`)
    return found.offset
  }

  /**
   * Makes the partition ready when its latest work ends, or after a backoff if that fails. Earlier work only has an
   * offset to report.
   */
  #finish(followed: Followed, work: Promise<void>, finished?: () => void): void {
    followed.work = work
    const ready = (): void => {
      if (followed.work === work) this.#followed.setState(followed, 'ready')
      else this.#followed.changed(followed)
      this.#noteReady()
      finished?.()
    }
    void work.then(ready, (error: unknown) => {
      // Appends that share an fsync also share its failure.
      if (followed.work !== work || followed.state === 'resting') return finished?.()
      this.#followed.setState(followed, 'resting')
      this.#logFailure(followed.partition, error)
      return this.#sleep(this.#options.settings().backoffMs).then(ready)
    })
  }

  /**
   * Called when a partition may be ready. Partitions that become ready together are added to the waiting fetch in one
   * request.
   */
  #noteReady(): void {
    this.#maybeReady.resolve()
    if (!this.#isExtensible || this.#isExtending) return
    this.#isExtending = true
    this.#options.timers.soon(this.#extendFetches)
  }

  readonly #extendFetches = (): void => {
    this.#isExtending = this.#isExtensible && this.#extendFetch()
    this.#extensionPause = this.#isExtending
      ? this.#options.timers.after(EXTENSION_PAUSE_MS, this.#extendFetches)
      : null
  }

  /** The pause after an extension ends with its fetch, so that it does not delay the report of the next fsync. */
  #endExtensions(): void {
    this.#isExtensible = false
    if (this.#extensionPause === null) return
    this.#extensionPause.cancel()
    this.#extensionPause = null
    this.#isExtending = false
  }

  /** Returns whether any partition was added or updated. */
  #extendFetch(): boolean {
    this.#prepareFetch()
    const extension = this.#followed.session.extension()
    if (extension === null) return false
    // The response to this request is empty, and arrives after the response to the waiting fetch. Its errors can be
    // ignored: if this request fails, the next fetch fails too.
    const request = { ...extension, extendsLast: true, maxWaitMs: 0 }
    this.#request(this.#connection!, request).catch(() => {})
    return true
  }

  /** Logs a partition's failure. Skips rejected fetches and a lack of disk space, which have already been logged. */
  #logFailure(partition: FollowedPartition, error: unknown): void {
    if (this.#stop.signal.aborted || error instanceof FetchRejectedError || error instanceof OutOfSpaceError) return
    // Deleting a replica closes its log, which fails the append in progress. Only a failed log's error has a cause.
    const isClosed = error instanceof LogOfflineError && error.cause === undefined
    if (isClosed && !this.#isFollowing(partition)) return
    const fields = { topic: partition.topicName, partition: partition.index, leader: this.#options.leaderId, error }
    this.#options.logger.warn(
      'Failed to append fetched records to a follower replica; retrying. If this persists, check the disk and, if the topic is tiered, the object store',
      { event: 'replica.append-failed', ...taskFields('replication'), ...fields },
    )
  }

  async #connected(): Promise<BrokerConnection> {
    if (this.#connection !== null && !this.#connection.isClosed) return this.#connection
    const address = this.#options.address()
    if (address === undefined) throw new Error(`Broker ${this.#options.leaderId} has no inter-broker listener`)
    const { network, clock, timers, localBrokerId, leaderId, compareClocks } = this.#options
    this.#followed.session.reset()
    // The leader may have restarted with an older version.
    this.#followed.stopFetchingAhead()
    this.#takesExtensions = false
    this.#connection = await BrokerConnection.open({
      ...address,
      network,
      clock,
      timers,
      signal: this.#stop.signal,
      clientId: `broker-${localBrokerId}-fetcher-${leaderId}`,
      frameMemory: (bytes) => this.#memoryFor(bytes),
      connectTimeoutMs: Math.min(CONNECT_MS_MAX, this.#options.settings().socketTimeoutMs),
    })
    if (compareClocks) await compareClocks(leaderId, () => this.#leaderClock(this.#connection!))
    // Exclude the bytes of the connection handshake from the liveness check, because they do not show that the leader
    // serves fetches.
    this.#receivedBytes = this.#connection.receivedBytes
    return this.#connection
  }

  async #leaderClock(connection: BrokerConnection): Promise<ClockReport | null> {
    const response = await connection.request(
      DescribeClock,
      {},
      { timeoutMs: this.#options.settings().socketTimeoutMs },
    )
    // A fetch needs the same permission, and reports that it is missing.
    return response.errorCode === 0 ? response : null
  }

  /** Closes the connection and backs off. Any fetch that was in flight is retried on the next connection. */
  async #reconnectLater(error: unknown): Promise<void> {
    await this.#connection?.[Symbol.asyncDispose]()
    this.#connection = null
    this.#followed.session.reset()
    if (this.#stop.signal.aborted) return
    this.#failures++
    this.#refusals = isRefused(error) ? this.#refusals + 1 : 0
    if (this.#refusals === REFUSED_CONNECTIONS_MAX) this.#options.onRefused(this.#options.leaderId)
    const { leaderId: leader, random, logger } = this.#options
    if (this.#failures === 1)
      logger.info('Lost the connection to a leader; reconnecting', {
        event: 'replica.leader-connection-lost',
        leader,
        error,
      })
    const waitMs = exponentialBackoffMs(this.#failures, RECONNECT_BACKOFF)
    // Half of the backoff is jitter, so that brokers that lost the same leader do not reconnect at the same time.
    await this.#sleep((waitMs * (1 + random.float())) / 2)
  }

  #sleep(delayMs: number): Promise<void> {
    return pause(delayMs, { timers: this.#options.timers, signal: this.#stop.signal })
  }
}
