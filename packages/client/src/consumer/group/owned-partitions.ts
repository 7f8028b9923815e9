/**
 * Tracks a member's assigned partitions and determines their start positions, from the group's committed offset or else
 * from the `from` option. The state of a single partition is in owned-partition.ts.
 */
import { asError, assert, evictOldest, Notifier, seededRandom } from '@ottla/base'
import { pause } from '@ottla/base/time'
import { type ErrorName, ProtocolError, ZERO_UUID } from '@ottla/protocol'
import type { Client } from '../../client.ts'
import type { Coordinator } from '../../coordinator.ts'
import { type Isolation, startOffsets } from '../../offsets.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import type { Fetcher } from '../fetcher.ts'
import type { SeekTarget } from '../group-consumer-options.ts'
import type { PartitionPosition } from '../partition-position.ts'
import type { GroupOffset } from './group-offset.ts'
import type { GroupStart } from './group-start.ts'
import { type GroupPartition, type MemberIdentity, partitionKey } from './membership.ts'
import { type CommittedOffset, fetchAllOnce, type NewOffset } from './offset-requests.ts'
import { OwnedPartition } from './owned-partition.ts'

export interface OwnedPartitionsOptions {
  readonly client: Client
  readonly fetcher: Fetcher
  readonly coordinator: Coordinator
  readonly identity: () => MemberIdentity
  readonly isolation: Isolation
  readonly from: 'beginning' | 'end' | 'error'
  /** Null unless the `from` option is `end`. */
  readonly start: GroupStart | null
  readonly commit: (offsets: readonly NewOffset[]) => Promise<void>
  /** See `ReplayPartitions.translate`. */
  readonly translate: (given: readonly NewOffset[]) => readonly NewOffset[]
  readonly onError: (error: Error) => void
  readonly signal: AbortSignal
}

/**
 * Errors during a rebalance. They persist until the member receives its new epoch, or is removed from the group and
 * loses the partition.
 */
const REBALANCING: readonly ErrorName[] = ['STALE_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION']

/**
 * The number of formerly owned partitions to track, in addition to the most recently removed ones. A subscription to
 * short-lived topics would otherwise make the list grow without bound. Beyond it, any partition that is not known counts as lost.
 */
export const FORMER_PARTITIONS_MAX = 10_000

/** The first member of a new group has at most this epoch. */
const FIRST_EPOCH_MAX = 2

/** The results of an offset lookup, by partition key. A partition without a committed offset has an offset of −1. */
type Lookup = ReadonlyMap<string, CommittedOffset>

interface FormerPartition {
  readonly isLost: boolean
  /** A transaction that was open when the partition was removed can still advance this offset. */
  readonly group: GroupOffset
}

export class OwnedPartitions {
  readonly #options: OwnedPartitionsOptions
  readonly #byKey = new Map<string, OwnedPartition>()
  /** The partitions that the consumer formerly owned, oldest first. */
  #former = new Map<string, FormerPartition>()
  #hasForgotten = false
  /** A partition that was reassigned while the application had received but not committed some of its records. */
  handedOver: OwnedPartition | null = null
  /** Whether newly assigned partitions start paused. */
  isPaused = false
  /** Notified when partitions are added, get their positions, or are removed. */
  readonly changes = new Notifier()

  constructor(options: OwnedPartitionsOptions) {
    this.#options = options
  }

  /** Carries over state from the previous membership when the consumer rejoins the group after an error. */
  inherit(last: OwnedPartitions): void {
    this.handedOver = last.handedOver
    this.#former = last.#former
    this.#hasForgotten = last.#hasForgotten
    if (last.isPaused) this.pause(null)
  }

  get all(): OwnedPartition[] {
    return [...this.#byKey.values()]
  }

  get(topicPartition: GroupPartition): OwnedPartition | undefined {
    return this.#byKey.get(partitionKey(topicPartition))
  }

  /**
   * Whether the member still owns this partition. False if the partition was revoked or lost, even if it was later
   * reassigned.
   */
  has(owned: OwnedPartition): boolean {
    return this.get(owned) === owned && !owned.progress.isLost
  }

  find(topicPartitions: readonly GroupPartition[]): OwnedPartition[] {
    return topicPartitions.map((topicPartition) => this.get(topicPartition)).filter((owned) => owned !== undefined)
  }

  /** Adds newly assigned partitions. They are not read until `begin` is called. */
  add(topicPartitions: readonly GroupPartition[]): OwnedPartition[] {
    const added = topicPartitions.map((topicPartition) => new OwnedPartition(topicPartition, this.#options.fetcher))
    if (this.isPaused) for (const owned of added) owned.pause()
    for (const owned of added) {
      assert(this.get(owned) === undefined, 'A partition must not be assigned twice')
      this.#byKey.set(partitionKey(owned), owned)
      this.#former.delete(partitionKey(owned))
    }
    this.changes.notifyAll()
    return added
  }

  /** Whether the member has partitions that are not being revoked. */
  get areAssigned(): boolean {
    return this.#byKey.values().some(({ progress }) => progress.isReadable)
  }

  get areAllPaused(): boolean {
    if (this.#byKey.size === 0) return this.isPaused
    for (const { progress } of this.#byKey.values()) if (!progress.isPaused) return false
    return true
  }

  /** Pauses the given partitions. If null is passed, pauses all partitions, including those that are assigned later. */
  pause(some: readonly OwnedPartition[] | null): void {
    if (some === null) this.isPaused = true
    for (const owned of some ?? this.all) owned.pause()
  }

  resume(some: readonly OwnedPartition[] | null): void {
    if (some === null) this.isPaused = false
    for (const owned of some ?? this.all) owned.resume()
  }

  /** Seeks the partitions to the target position. If calls overlap, the last one takes effect. */
  async seek(some: readonly OwnedPartition[], to: SeekTarget): Promise<void> {
    const { client, isolation } = this.#options
    const mine = { to }
    for (const owned of some) owned.latestSeek = mine
    const offsets = typeof to === 'number' ? null : await startOffsets(client, some, { at: to, isolation })
    for (const [index, requested] of some.entries()) {
      // The partition may have been revoked and assigned again during the lookup.
      const owned = this.get(requested)
      if (requested.latestSeek !== mine || (owned !== requested && owned?.latestSeek !== null)) continue
      const hadPosition = owned.position !== null
      owned.seek(typeof to === 'number' ? to : offsets![index]!)
      if (!hadPosition && owned.position !== null) void this.#learnTopicId(owned.position)
    }
    this.changes.notifyAll()
  }

  /** Stops delivering records from the given partitions. */
  stop(going: readonly OwnedPartition[]): void {
    for (const owned of going) owned.stop()
    this.#options.fetcher.remove(going.map(({ position }) => position).filter((position) => position !== null))
  }

  /** Records that the partitions are being handed over to other members. Call this after the last automatic commit. */
  handOver(going: readonly OwnedPartition[]): void {
    this.handedOver ??= going.find(({ progress }) => progress.hasUncommittedRecords || progress.isRewound) ?? null
  }

  /**
   * Removes stopped partitions immediately, so that their offsets can no longer be committed. Returns the removed
   * partitions.
   */
  lose(lost: readonly OwnedPartition[]): readonly OwnedPartition[] {
    this.handOver(lost)
    for (const owned of lost) owned.lose()
    this.remove(lost)
    return lost
  }

  remove(gone: readonly OwnedPartition[]): void {
    if (this.#former.size > FORMER_PARTITIONS_MAX && gone.some((owned) => this.get(owned) === owned)) {
      evictOldest(this.#former, FORMER_PARTITIONS_MAX)
      this.#hasForgotten = true
    }
    for (const owned of gone) {
      if (this.get(owned) !== owned) continue
      this.#byKey.delete(partitionKey(owned))
      const { isLost, group } = owned.progress
      this.#former.set(partitionKey(owned), { isLost, group })
      this.#options.start?.advance(owned, group.committedOffset)
    }
    this.changes.notifyAll()
  }

  /** Returns the offsets to commit for these partitions, excluding those of an open or aborted transaction. */
  uncommitted(partitions: readonly OwnedPartition[] = this.all): NewOffset[] {
    const free = partitions.filter(({ progress }) => progress.group.transactionCount === 0 && !progress.needsRewind)
    return free.map((owned) => owned.uncommitted()).filter((offset) => offset !== null)
  }

  /**
   * Selects the explicit offsets that must be sent. The coordinator accepts any partition from a current member, so an
   * offset for a formerly owned partition would overwrite the progress of its new owner. Such an offset is omitted if
   * it was already committed, and is otherwise reported as `stale`, except for a late commit of a revoked partition
   * outside a transaction, which at-least-once processing tolerates. An offset that covers aborted work is stale too.
   */
  classify(
    given: readonly NewOffset[],
    { kind, aborted }: { kind: 'given' | 'transaction'; aborted: readonly OwnedPartition[] },
  ): { valid: NewOffset[]; stale: NewOffset[] } {
    const { valid = [], stale = [] } = Object.groupBy(this.#options.translate(given), (one) => {
      const former = this.#former.get(partitionKey(one))
      if (former === undefined) {
        if (this.#hasForgotten && this.get(one) === undefined) return 'stale'
        const isAborted = aborted.some((owned) => partitionKey(owned) === partitionKey(one))
        return isAborted && one.offset > (this.get(one)?.progress.doneOffset ?? -1) ? 'stale' : 'valid'
      }
      if (former.group.committedOffset === one.offset) return 'committed'
      return former.isLost || kind === 'transaction' ? 'stale' : 'valid'
    })
    return { valid, stale }
  }

  /**
   * Determines the start position of each partition, and starts reading it. Retries until this succeeds or the
   * partition is revoked.
   */
  async begin(added: readonly OwnedPartition[]): Promise<void> {
    await this.#untilKnown({
      open: () => added.filter(needsStart),
      lookUp: async (open) => await this.#lookUp(open),
    })
  }

  /**
   * Fetches the group's committed offset for a partition whose last commit has an unknown outcome. Waits for any open
   * transaction, which could still change the offset. Retries until this succeeds or the partition is revoked.
   */
  async resolve(markCommitInDoubt: OwnedPartition): Promise<void> {
    const { progress } = markCommitInDoubt
    await this.#untilKnown({
      open: () => (progress.isReadable && progress.needsLookup ? [markCommitInDoubt] : []),
      lookUp: async (open) => progress.learn((await this.#committed(open)).find(({ offset }) => offset >= 0)),
    })
  }

  /**
   * Looks up the topic id for a position set by `seek`, because the first fetch may happen much later. The cached
   * metadata is not enough: it may describe a deleted topic, and the fetcher would then discard the position.
   */
  async #learnTopicId(position: PartitionPosition): Promise<void> {
    const { metadata } = this.#options.client
    try {
      await metadata.refresh()
    } catch {
      // The first fetch will set the topic id instead.
      return
    }
    if (position.topicId === ZERO_UUID) position.topicId = metadata.topic(position.topic)?.topicId ?? ZERO_UUID
  }

  async #untilKnown(what: {
    open: () => readonly OwnedPartition[]
    lookUp: (open: readonly OwnedPartition[]) => Promise<void>
  }): Promise<void> {
    const { client, signal, onError } = this.#options
    const { timers, random } = client.ports
    for (let failures = 1; ; failures++) {
      const open = what.open()
      try {
        if (open.length > 0) await what.lookUp(open)
        return
      } catch (error) {
        if (signal.aborted) return
        const isMoving = error instanceof ProtocolError && REBALANCING.includes(error.error)
        if (!isMoving && !isRetriable(error)) return onError(asError(error))
        await pause(backoffMs(failures, { backoff: client.backoff, random }), { timers, signal })
        // The partition may have a new leader, or may have been created since the last metadata refresh.
        await client.metadata.refresh({ signal }).catch(() => {})
      }
    }
  }

  async #committed(partitions: readonly OwnedPartition[]): Promise<CommittedOffset[]> {
    const { client, coordinator, identity, signal } = this.#options
    const requested = partitions.map(({ topic, partition }) => {
      return { topic, partition, topicId: client.metadata.topic(topic)?.topicId ?? ZERO_UUID }
    })
    return await fetchAllOnce(coordinator, { partitions: requested, identity: identity(), signal })
  }

  async #lookUp(open: readonly OwnedPartition[]): Promise<void> {
    const lookup = new Map((await this.#committed(open)).map((row) => [partitionKey(row), row]))
    const isKnown = (owned: OwnedPartition): boolean => (lookup.get(partitionKey(owned))?.offset ?? -1) >= 0
    this.#start(open.filter(isKnown), lookup, lookup)
    // A seek or a revocation may have happened during the lookup.
    const unknown = open.filter(needsStart)
    if (unknown.length > 0) await this.#startByPolicy(unknown, lookup)
  }

  #start(some: readonly OwnedPartition[], offsets: ReadonlyMap<string, { offset: number }>, lookup: Lookup): void {
    const positions = some.filter(needsStart).map((owned) => {
      const row = offsets.get(partitionKey(owned))
      assert(row !== undefined, 'Each partition must have an offset')
      return owned.start(row.offset, lookup.get(partitionKey(owned)))
    })
    this.#options.fetcher.add(rotated(positions, this.#options.identity().epoch))
    this.changes.notifyAll()
  }

  /** Queries each leader separately, so that an unavailable leader does not delay the partitions on other brokers. */
  async #startByPolicy(open: readonly OwnedPartition[], lookup: Lookup): Promise<void> {
    const { from, coordinator } = this.#options
    if (from === 'error') {
      const where = `"${open[0]!.topic}-${open[0]!.partition}"`
      const text = `Group "${coordinator.key}" has no committed offset for ${where}: commit an offset, or set the "from" option`
      throw new ProtocolError('OFFSET_OUT_OF_RANGE', text)
    }
    const leaders = await this.#leadersOf(open)
    const byLeader = Map.groupBy(leaders.keys(), (owned) => leaders.get(owned))
    const starting = Array.from(byLeader.values(), async (some) => await this.#startAtLeader(some, lookup))
    const outcomes = await Promise.allSettled(starting)
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    if (leaders.size < open.length) throw new ProtocolError('LEADER_NOT_AVAILABLE')
  }

  async #startAtLeader(some: readonly OwnedPartition[], lookup: Lookup): Promise<void> {
    const { client, start, commit, isolation, signal } = this.#options
    const rowOf = (owned: OwnedPartition): CommittedOffset =>
      lookup.get(partitionKey(owned)) ?? {
        ...owned.offsetAt({ offset: -1, leaderEpoch: -1 }),
        leaderEpoch: -1,
        metadata: '',
      }
    const targetOf = (owned: OwnedPartition): SeekTarget => start?.of(rowOf(owned)) ?? 'beginning'
    const found = new Map<string, { offset: number }>()
    for (const [at, same] of Map.groupBy(some, targetOf)) {
      // The lookup is not retried here, because `begin` retries it together with all other partitions that have not
      // started.
      const lookupOptions = { isolation, signal, timeoutMs: 0 }
      const offsets =
        typeof at === 'number' ? same.map(() => at) : await startOffsets(client, same, { at, ...lookupOptions })
      for (const [index, owned] of same.entries()) found.set(partitionKey(owned), { offset: offsets[index]! })
    }
    if (start !== null) {
      // The start is stored before the first delivery, because the next owner could not find it again.
      const unstored = some
        .filter(needsStart)
        .map(rowOf)
        .filter((row) => !start.isStored(row))
      await commit(unstored.map((row) => start.commitOf(row, found.get(partitionKey(row))!.offset)))
    }
    this.#start(some, found, lookup)
  }

  /** Returns the leader of each partition. Omits partitions without a leader. */
  async #leadersOf(open: readonly OwnedPartition[]): Promise<Map<OwnedPartition, number>> {
    const { client, signal } = this.#options
    for (const name of new Set(open.map(({ topic }) => topic))) {
      try {
        await client.metadata.find(name, { timeoutMs: 0, autoCreate: false, signal })
      } catch (error) {
        if (!isRetriable(error)) throw error
      }
    }
    const leaders = new Map<OwnedPartition, number>()
    for (const owned of open) {
      const leader = client.metadata.leader(owned.topic, owned.partition)
      if (leader !== undefined) leaders.set(owned, leader.leaderId)
    }
    return leaders
  }
}

/**
 * Varies which partition is read first after a rebalance. An application that exits on the first record of one
 * partition would otherwise never get to the others, however often it is restarted.
 */
function rotated(positions: readonly PartitionPosition[], epoch: number): PartitionPosition[] {
  const first = epoch <= FIRST_EPOCH_MAX || positions.length < 2 ? 0 : seededRandom(epoch).below(positions.length)
  return [...positions.slice(first), ...positions.slice(0, first)]
}

function needsStart(owned: OwnedPartition): boolean {
  return owned.progress.isReadable && owned.position === null
}
