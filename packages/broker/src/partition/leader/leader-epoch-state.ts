/**
 * What the leader of a partition knows of its replicas, and what that means for the high watermark and the in-sync set
 * (ISR). Pure: no clock, no disk, no network. There is one object for each leader epoch: what a follower has confirmed in an
 * earlier epoch does not count.
 *
 * Acknowledged means durable (ARCHITECTURE.md, decision 5): a batch counts for the high watermark once it is synced on
 * each replica of the ISR. A follower's fetch offset is the end of what it has synced. On the leader a batch that is
 * written but not synced counts too if it came with acks 0 or 1, or the topic has `write.caching=true`, and no unsynced
 * `acks=all` batch precedes it, nor anything unsynced of an earlier term.
 *
 * Until the controller has confirmed a change of the ISR, a record must be on all replicas of the old and of the proposed set
 * (Kafka's maximal ISR). So the high watermark waits for a joining follower from the proposal on, and for a leaving follower
 * until the controller has removed it.
 */
import { assert } from '@ottla/base'
import { requiredInSync } from '@ottla/metadata'

/** What the leader's own log has. */
export interface LeaderProgress {
  /** End of what the file holds. */
  readonly writtenOffset: number
  /** End of what is known to survive a power failure. */
  readonly syncedOffset: number
  /** Base offset of the first `acks=all` batch beyond `syncedOffset`; Infinity when there is none. */
  readonly firstUnsyncedAcksAll: number
}

/** What a follower's fetch tells the leader about the follower. */
export interface FollowerFetch {
  readonly replicaId: number
  /** Epoch of the follower's process. A fetch of an earlier process may arrive late (KIP-903). */
  readonly brokerEpoch: number
  /** The end of what the follower has synced. */
  readonly fetchOffset: number
  readonly logStartOffset: number
  /** Where the leader's log ended when the fetch was read. */
  readonly leaderEndOffset: number
  readonly nowMs: number
  /** See `StandingClaim`. Missing if the fetch follows no response. */
  readonly sentAfterMs?: number
  /** Missing if every fetch names the partition. */
  readonly claim?: StandingClaim
}

/**
 * Once a follower has everything, its fetches do not name the partition any more. Each of them still counts as "this follower has
 * everything". Without that, a follower of a partition that was quiet for long would count as late at the next append.
 */
export interface StandingClaim {
  /** Time of the last such fetch; −Infinity if there was none. */
  readonly caughtUpMs: number
  /**
   * The follower sent the last such fetch after it had received the response that this broker completed at this time; −Infinity if
   * there was none. The arrival of a fetch proves nothing, because the network may have delayed it.
   */
  readonly sentAfterMs: number
}

export interface ReplicaSet {
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** Eligible leader replicas; missing if there are none. */
  readonly elr?: readonly number[]
  /** Replicas in doubt, which can be elected too; missing if there are none. */
  readonly lastKnownElr?: readonly number[]
  /** Members of `replicas` that a reassignment adds; missing if there are none. */
  readonly addingReplicas?: readonly number[]
  readonly partitionEpoch: number
}

/** The in-sync set that this leader proposes to the controller. It applies only to this partition epoch. */
export interface IsrProposal {
  readonly partitionEpoch: number
  readonly isr: readonly { readonly id: number; readonly brokerEpoch: number }[]
}

export interface TermOptions {
  readonly localId: number
  readonly localBrokerEpoch: number
  /** Where this leader epoch begins in the log. A follower may join the in-sync set once it has reached this offset. */
  readonly epochStartOffset: number
  readonly nowMs: number
}

interface Follower {
  /** −1 if the follower has not fetched in this term. */
  syncedOffset: number
  logStartOffset: number
  brokerEpoch: number
  /** When the follower last had everything that the leader had, by the fetches that named the partition. */
  caughtUpMs: number
  /**
   * The same time, but only since the follower left the in-sync set, was restarted, or lost its log; −Infinity if it has not caught up
   * since.
   */
  metMs: number
  claim: StandingClaim | undefined
  lastFetchMs: number
  /** See `StandingClaim`. */
  sentAfterMs: number
  /** The leader's log end at the follower's last fetch; Infinity before the first fetch that counts. */
  lastLeaderEndOffset: number
  /** When the follower last had more than before. */
  movedMs: number
}

/** Decides whether a follower is about to join the in-sync set. `lagMaxMs` is `replica.lag.time.max.ms`. */
export interface JoiningRules {
  readonly brokers: KnownBrokers
  readonly nowMs: number
  readonly lagMaxMs: number
}

/** What the image says about other brokers. */
export interface KnownBrokers {
  /** The broker's current epoch if it is alive and not fenced, otherwise null. */
  eligibleEpoch(brokerId: number): number | null
}

/**
 * A follower that has not fetched for this time counts as silent. Followers fetch at least twice in this time, even without
 * new records.
 */
export const SILENT_FOLLOWER_MS = 1000
/** A follower out of sync that has got no further for this time counts as absent. */
const CATCH_UP_PAUSE_MS_MAX = 60 * 60 * 1000

/** Shared by all partitions with a single replica. */
const NO_FOLLOWERS: ReadonlyMap<number, Follower> = new Map()

export class LeaderTerm {
  readonly #localId: number
  readonly #localBrokerEpoch: number
  readonly #epochStartOffset: number
  #followers: ReadonlyMap<number, Follower> = NO_FOLLOWERS
  #set: ReplicaSet
  /** The proposal that the controller has not answered yet; at most one. */
  #proposal: IsrProposal | null = null

  constructor(set: ReplicaSet, options: TermOptions) {
    this.#localId = options.localId
    this.#localBrokerEpoch = options.localBrokerEpoch
    this.#epochStartOffset = options.epochStartOffset
    this.#set = set
    this.#makeFollowers(options.nowMs)
  }

  get isr(): readonly number[] {
    return this.#set.isr
  }
  get epochStartOffset(): number {
    return this.#epochStartOffset
  }
  /** Whether the controller has not answered a proposal yet. */
  get hasProposal(): boolean {
    return this.#proposal !== null
  }
  /** Whether the partition has a single replica, which never waits for others. */
  get isAlone(): boolean {
    return this.#set.replicas.length === 1
  }

  get isAnyOutOfSync(): boolean {
    return this.#set.isr.length < this.#set.replicas.length
  }

  /** Whether the leader is the only in-sync replica. */
  get isAloneInSync(): boolean {
    return this.#set.isr.every((id) => id === this.#localId)
  }

  /**
   * Whether `acks=all` is refused. This is also so while there are candidates outside the ISR: they may be elected because
   * nothing is committed without them. The controller's `min.insync.replicas` can differ from this broker's while an
   * operator changes it broker by broker.
   */
  isUnderMinIsr(minInSyncReplicas: number): boolean {
    const { isr, elr = [], lastKnownElr = [] } = this.#set
    return elr.length > 0 || lastKnownElr.length > 0 || isr.length < requiredInSync(this.#set, minInSyncReplicas)
  }

  /** Takes over the newest partition state from the controller. This settles a proposal that was based on an older state. */
  update(set: ReplicaSet, nowMs: number): void {
    assert(set.partitionEpoch >= this.#set.partitionEpoch, 'Partition epochs never decrease')
    for (const id of this.#set.isr) if (!set.isr.includes(id)) forgetCatchUp(this.#followers.get(id))
    this.#set = set
    if (this.#proposal !== null && this.#proposal.partitionEpoch < set.partitionEpoch) this.#proposal = null
    this.#makeFollowers(nowMs)
  }

  /**
   * Records a follower's fetch. Returns `refused` if it comes from an earlier process of the follower, or from a broker that
   * is no replica.
   */
  observeFetch(fetch: FollowerFetch): 'moved' | 'as before' | 'refused' {
    const follower = this.#followers.get(fetch.replicaId)
    if (follower === undefined || fetch.brokerEpoch < follower.brokerEpoch) return 'refused'
    const isMoved = follower.syncedOffset !== fetch.fetchOffset || follower.logStartOffset !== fetch.logStartOffset
    const hasLessThanBefore = fetch.fetchOffset < follower.syncedOffset
    if (fetch.brokerEpoch !== follower.brokerEpoch || hasLessThanBefore) forgetCatchUp(follower)
    const metMs = metMsOf(follower, fetch)
    follower.caughtUpMs = Math.max(caughtUpMsOf(follower), metMs)
    follower.metMs = Math.max(follower.metMs, metMs)
    follower.sentAfterMs = Math.max(sentAfterMsOf(follower), fetch.sentAfterMs ?? Number.NEGATIVE_INFINITY)
    follower.claim = fetch.claim
    follower.syncedOffset = fetch.fetchOffset
    follower.logStartOffset = fetch.logStartOffset
    follower.brokerEpoch = fetch.brokerEpoch
    follower.lastFetchMs = fetch.nowMs
    follower.lastLeaderEndOffset = fetch.leaderEndOffset
    if (isMoved) follower.movedMs = fetch.nowMs
    return isMoved ? 'moved' : 'as before'
  }

  /**
   * Whether there are other in-sync replicas, and all of them fetch. A follower that knows a newer leader fetches from that
   * one instead.
   */
  isFollowed(nowMs: number): boolean {
    return !this.isAloneInSync && this.silentFollowers(nowMs).length === 0
  }

  /** In-sync followers that have not fetched for a second. */
  silentFollowers(nowMs: number): number[] {
    return this.#set.isr.filter((id) => !this.#hasAskedSince(id, nowMs - SILENT_FOLLOWER_MS))
  }

  /**
   * Whether no other broker can have led before the given time, without an unclean election: each replica that could be elected has
   * received a later response, and has then fetched from this leader again. The clock only orders two events of this process.
   */
  wasLeaderAt(ms: number): boolean {
    return this.#possibleLeaders.every((id) => id === this.#localId || sentAfterMsOf(this.#followers.get(id)) > ms)
  }

  /** The replicas that the controller could elect, also by the state that it has not told yet. */
  get #possibleLeaders(): readonly number[] {
    const { isr, elr = [], lastKnownElr = [] } = this.#set
    return [...isr, ...elr, ...lastKnownElr, ...(this.#proposal?.isr.map(({ id }) => id) ?? [])]
  }

  #hasAskedSince(id: number, ms: number): boolean {
    return id === this.#localId || this.#lastAskedMs(id) >= ms
  }

  #lastAskedMs(id: number): number {
    const follower = this.#followers.get(id)
    if (follower === undefined) return Number.NEGATIVE_INFINITY
    return Math.max(follower.lastFetchMs, follower.claim?.caughtUpMs ?? Number.NEGATIVE_INFINITY)
  }

  /** −1 if the replica has not fetched in this term. */
  syncedOffsetOf(replicaId: number): number {
    return this.#followers.get(replicaId)?.syncedOffset ?? -1
  }

  /**
   * In-sync followers whose logs contain the offset or end there, the most advanced first. Other followers may lag without
   * limit, and a consumer that reads from them would lag too.
   */
  followersWith(offset: number): number[] {
    const holders = this.#set.isr.flatMap((id) => {
      const follower = this.#followers.get(id)
      if (follower === undefined || follower.syncedOffset < offset || follower.logStartOffset > offset) return []
      return [{ id, syncedOffset: follower.syncedOffset, caughtUpMs: caughtUpMsOf(follower) }]
    })
    const byProgress = holders.sort((a, b) => {
      return b.syncedOffset - a.syncedOffset || b.caughtUpMs - a.caughtUpMs || b.id - a.id
    })
    return byProgress.map(({ id }) => id)
  }

  /**
   * The offset below which everything is on all replicas of the maximal in-sync set. −1 if it is not known yet, or must not
   * move because fewer replicas than `min.insync.replicas` are in sync (KIP-966).
   */
  highWatermark(own: LeaderProgress, minInSyncReplicas: number): number {
    if (this.isUnderMinIsr(minInSyncReplicas)) return -1
    assert(own.syncedOffset <= own.writtenOffset, 'The synced offset does not exceed the written offset')
    // It is not known which `acks` the batches of an earlier term had.
    let end = own.syncedOffset < this.#epochStartOffset ? own.syncedOffset : countedEnd(own)
    for (const id of this.#set.isr) end = Math.min(end, this.#confirmedEndOf(id))
    for (const { id } of this.#proposal?.isr ?? []) end = Math.min(end, this.#confirmedEndOf(id))
    return end
  }

  /**
   * The lowest log end of the followers that are out of sync and need one more fetch to join; Infinity where there are none. The
   * high watermark waits for these followers. Otherwise a follower whose fetch takes longer than the pause between two batches
   * would never have all that is committed, and never join. Unlike in Kafka, a follower must have caught up since it was last out
   * of sync. So a follower that comes back with much to fetch does not hold up producers.
   */
  endOfJoiners(rules: JoiningRules): number {
    let end = Number.POSITIVE_INFINITY
    for (const [id, { syncedOffset }] of this.#followers) {
      if (syncedOffset < end && this.isJoining(id, rules)) end = syncedOffset
    }
    return end
  }

  /** Whether the high watermark waits for this follower, see `endOfJoiners`. */
  isJoining(id: number, { brokers, nowMs, lagMaxMs }: JoiningRules): boolean {
    const follower = this.#followers.get(id)
    if (follower === undefined || nowMs - follower.metMs > lagMaxMs || this.#set.isr.includes(id)) return false
    return brokers.eligibleEpoch(id) === follower.brokerEpoch
  }

  /**
   * Below this offset records are deleted for good: neither a live replica has them, nor one that can lead when its broker comes
   * back. −1 if one of these has not fetched in this term.
   */
  lowWatermark(ownStartOffset: number, brokers: KnownBrokers): number {
    const possibleLeaders = this.#possibleLeaders
    let start = ownStartOffset
    for (const [id, { logStartOffset }] of this.#followers) {
      const mayLead = possibleLeaders.includes(id)
      if (mayLead || brokers.eligibleEpoch(id) !== null) start = Math.min(start, logStartOffset)
    }
    return start
  }

  /** Whether a follower out of sync has got further lately. */
  isAnyCatchingUp(nowMs: number, pauseMsMax = CATCH_UP_PAUSE_MS_MAX): boolean {
    for (const [id, { movedMs }] of this.#followers) {
      if (nowMs - movedMs < pauseMsMax && !this.#set.isr.includes(id)) return true
    }
    return false
  }

  /**
   * Whether this replica may be proposed for the in-sync set: it is not in it, no proposal is under way, it is alive, and it
   * has everything that is committed and has reached this epoch. It must also have taken over the leader's log start. Otherwise
   * records that were deleted while it was away would be back when it leads.
   */
  mayJoin(
    replicaId: number,
    leader: { highWatermark: number; logStartOffset: number },
    brokers: KnownBrokers,
  ): boolean {
    const follower = this.#followers.get(replicaId)
    if (follower === undefined || this.#proposal !== null || this.#set.isr.includes(replicaId)) return false
    if (follower.logStartOffset < leader.logStartOffset) return false
    const isThere = follower.syncedOffset >= Math.max(leader.highWatermark, this.#epochStartOffset)
    return isThere && brokers.eligibleEpoch(replicaId) === follower.brokerEpoch
  }

  /** Proposes the ISR with this replica. */
  proposeWith(replicaId: number): IsrProposal {
    return this.#propose([...this.#set.isr, replicaId])
  }

  /**
   * Proposes the ISR without the followers that have not caught up for longer than `replica.lag.time.max.ms`. Null where there is
   * no such follower, or a proposal is under way.
   */
  proposeWithoutLate(options: { leaderEndOffset: number; nowMs: number; lagMaxMs: number }): IsrProposal | null {
    if (this.#proposal !== null) return null
    const inTime = this.#set.isr.filter((id) => id === this.#localId || !this.#isLate(id, options))
    return inTime.length === this.#set.isr.length ? null : this.#propose(inTime)
  }

  /** Whether the outcome of the proposal is not known yet. */
  isCurrent(proposal: IsrProposal): boolean {
    return this.#proposal === proposal
  }

  /** The controller has not changed the in-sync set and will not do so. The next change is a new proposal. */
  withdraw(proposal: IsrProposal): void {
    if (this.#proposal === proposal) this.#proposal = null
  }

  #propose(ids: readonly number[]): IsrProposal {
    assert(this.#proposal === null, 'One change of the ISR at a time')
    assert(ids.includes(this.#localId), 'The leader is in the ISR')
    assert(new Set(ids).size === ids.length, 'The ISR has each replica once')
    const isr = ids.map((id) => ({ id, brokerEpoch: this.#brokerEpochOf(id) }))
    this.#proposal = { partitionEpoch: this.#set.partitionEpoch, isr }
    return this.#proposal
  }

  /** −1 if it is not known. The controller then uses the epoch that it knows. */
  #brokerEpochOf(id: number): number {
    return id === this.#localId ? this.#localBrokerEpoch : (this.#followers.get(id)?.brokerEpoch ?? -1)
  }

  /** No follower limits the leader itself: `countedEnd` does. */
  #confirmedEndOf(id: number): number {
    return id === this.#localId ? Number.POSITIVE_INFINITY : (this.#followers.get(id)?.syncedOffset ?? -1)
  }

  #isLate(id: number, options: { leaderEndOffset: number; nowMs: number; lagMaxMs: number }): boolean {
    const follower = this.#followers.get(id)
    if (follower === undefined) return true
    return follower.syncedOffset < options.leaderEndOffset && options.nowMs - caughtUpMsOf(follower) > options.lagMaxMs
  }

  /** Checks what is known of the replicas, for tests. O(replicas). */
  verify(logEndOffset: number): void {
    const { replicas, isr } = this.#set
    assert(isr.includes(this.#localId), 'The leader is in the ISR')
    assert(
      isr.every((id) => replicas.includes(id)),
      'Each ISR member is a replica',
    )
    assert(this.#followers.size === replicas.length - 1, 'All other replicas are followers')
    assert(this.#epochStartOffset <= logEndOffset, 'A leader epoch begins within the log')
    for (const [id, { syncedOffset }] of this.#followers) {
      assert(replicas.includes(id) && id !== this.#localId, 'A follower is another replica')
      assert(syncedOffset <= logEndOffset, 'No follower is ahead of its leader')
    }
  }

  /** A new follower starts with the current time, so that it is late only after it could have fetched. */
  #makeFollowers(nowMs: number): void {
    const ids = this.#set.replicas.filter((id) => id !== this.#localId)
    if (ids.length === 0) this.#followers = NO_FOLLOWERS
    else this.#followers = new Map(ids.map((id) => [id, this.#followers.get(id) ?? freshFollower(nowMs)]))
  }
}

/** How much of the leader's own log counts: the offset below which its batches are as safe as their producers asked. */
export function countedEnd({ writtenOffset, syncedOffset, firstUnsyncedAcksAll }: LeaderProgress): number {
  return Math.max(syncedOffset, Math.min(writtenOffset, firstUnsyncedAcksAll))
}

function sentAfterMsOf(follower: Follower | undefined): number {
  if (follower === undefined) return Number.NEGATIVE_INFINITY
  return Math.max(follower.sentAfterMs, follower.claim?.sentAfterMs ?? Number.NEGATIVE_INFINITY)
}

function caughtUpMsOf({ caughtUpMs, claim }: Follower): number {
  return claim === undefined ? caughtUpMs : Math.max(caughtUpMs, claim.caughtUpMs)
}

/**
 * The latest time at which the follower had everything that the leader had then, as this fetch shows; −Infinity if that is
 * not known.
 */
function metMsOf(follower: Follower, { fetchOffset, leaderEndOffset, nowMs }: FollowerFetch): number {
  if (fetchOffset >= leaderEndOffset) return nowMs
  return fetchOffset >= follower.lastLeaderEndOffset ? follower.lastFetchMs : Number.NEGATIVE_INFINITY
}

/**
 * The follower was restarted, has lost its log, or has left the in-sync set: it has to catch up again before the high watermark waits for it.
 */
function forgetCatchUp(follower: Follower | undefined): void {
  if (follower === undefined) return
  follower.metMs = Number.NEGATIVE_INFINITY
  follower.lastLeaderEndOffset = Number.POSITIVE_INFINITY
}

function freshFollower(nowMs: number): Follower {
  const fresh = { syncedOffset: -1, logStartOffset: -1, brokerEpoch: -1, caughtUpMs: nowMs, lastFetchMs: nowMs }
  const unseen = { metMs: Number.NEGATIVE_INFINITY, lastLeaderEndOffset: Number.POSITIVE_INFINITY }
  return { ...fresh, ...unseen, sentAfterMs: Number.NEGATIVE_INFINITY, claim: undefined, movedMs: nowMs }
}
