/**
 * Two replicas of a tiered partition that share one object store. The test acts as the controller and the replica
 * fetcher, one event at a time. The clock does not advance, and a replica accesses the object store only when the test
 * triggers it.
 */
import assert from 'node:assert/strict'
import { type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { PartitionImage } from '@ottla/metadata'
import { batchBaseOffset, batchLeaderEpoch } from '@ottla/protocol/records'
import { RemoteLogError } from '@ottla/storage'
import { LogFixture, NOW_MS, readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import type { Partition } from '../partition/partition.ts'
import { RemoteLog } from '../partition/remote/remote-log.ts'
import { RemoteWriter } from '../partition/remote/remote-writer.ts'
import { partitionRules } from '../partition/topic-rules.ts'
import { brokerConfig } from './broker-fixture.ts'
import { PartitionFixture } from './partition-fixture.ts'
import { remotePartsOn } from './remote-parts-fixture.ts'

const ENDLESS = { deletes: true, retentionMs: -1, retentionBytes: -1 }
const UNTIERED = { ...partitionRules(brokerConfig(), { configs: new Map() }), retention: ENDLESS }
const TIERED = { ...UNTIERED, remote: { local: ENDLESS, copies: true, copyLagMs: 0, copyLagBytes: 0 } }
const FIRST: PartitionImage = { index: 0, replicas: [1, 2], isr: [1, 2], leader: 1, leaderEpoch: 0, partitionEpoch: 0 }

export class ReplicaPair {
  image = FIRST
  /** Whether replica 1 has stopped receiving metadata images. */
  isStale = false
  isTiered: boolean
  /** Uses a small segment size, so that each record gets its own segment. */
  readonly #parts = new LogFixture({ settings: { segmentBytes: 100, segmentMs: Number.MAX_SAFE_INTEGER } })
  readonly #objects = new MemoryObjectStore()
  readonly #replicas = new Map<number, Partition>()
  readonly #writers = new WeakMap<RemoteLog, RemoteWriter>()
  /** The uploaded records, keyed by offset. */
  readonly #uploaded = new Map<number, string>()
  #backup: readonly Buffer[] = []
  #connectedId = 0
  #serial = 0

  private constructor(isTiered: boolean) {
    this.isTiered = isTiered
  }

  /** Creates a pair in which both replicas and the backup contain one record. */
  static async open({ isTiered }: { readonly isTiered: boolean }): Promise<ReplicaPair> {
    const pair = new ReplicaPair(isTiered)
    for (const id of FIRST.replicas) await pair.#open(id, { directory: `/data/${id}`, isReopened: false })
    await pair.produce()
    assert.equal(pair.#replica(2).logEndOffset, 1)
    pair.#backup = await pair.#parts.finished(readBatches(pair.#leader.log))
    return pair
  }

  #replica(id: number): Partition {
    return this.#replicas.get(id)!
  }
  get #leader(): Partition {
    return this.#replica(this.image.leader)
  }
  get #followerId(): number {
    return 3 - this.image.leader
  }
  get #rules() {
    return this.isTiered ? TIERED : UNTIERED
  }

  async #open(id: number, { directory, isReopened }: { directory: string; isReopened: boolean }): Promise<void> {
    const remoteParts = remotePartsOn(this.#storeOf(id), { logs: this.#parts, seed: ++this.#serial })
    const { partition } = await PartitionFixture.open({
      parts: this.#parts,
      directory,
      isReopened,
      topicId: 'topic',
      image: this.image,
      rules: this.#rules,
      highWatermark: this.#replicas.get(id)?.highWatermark ?? 0,
      cluster: { brokerId: id, lowerCheckpoints: async () => {}, logStartMoved() {}, epochNeeded() {} },
      remoteStorage: {
        open: (tiered) => {
          const remote = new RemoteLog(tiered, remoteParts)
          this.#writers.set(remote, new RemoteWriter(remote))
          return { remote, diskless: null }
        },
      },
    })
    this.#replicas.set(id, partition)
  }

  /** A replica can read from the store only while it is connected. */
  #storeOf(id: number): ObjectStore {
    const get: ObjectStore['get'] = async (...args) => {
      if (this.#connectedId !== id) throw new ObjectStoreError('Unreachable', 'unavailable')
      return this.#objects.get(...args)
    }
    const names = ['put', 'list', 'delete', 'removeUploads'] as const
    const others = Object.fromEntries(names.map((name) => [name, this.#objects[name].bind(this.#objects)]))
    return { ...others, get } as unknown as ObjectStore
  }

  publish(change: Partial<PartitionImage> = {}): void {
    this.image = { ...this.image, ...change, partitionEpoch: this.image.partitionEpoch + 1 }
    for (const [id, partition] of this.#replicas) {
      if (id === 1 && this.isStale) continue
      partition.configure(this.#rules, this.#parts.settings)
      partition.update(this.image)
    }
  }

  /** Elects the replica as leader. The election is unclean if the replica is not in the ISR. */
  elect(leader: number): void {
    const { isr, leaderEpoch } = this.image
    this.publish({ leader, leaderEpoch: leaderEpoch + 1, isr: isr.includes(leader) ? isr : [leader] })
  }

  /** Bumps the leader epoch, as the controller does for a leader that finds a later epoch in the manifest. */
  raiseEpoch(): void {
    const leader = this.#leader
    if (!leader.epochs.isBelowCopied || leader.leaderEpoch !== this.image.leaderEpoch) return
    this.publish({ leaderEpoch: leader.epochs.copied + 1 })
  }

  /** Restarts replica 1. It leaves the ISR, unless it is the last member. */
  async restart({ fromBackup }: { readonly fromBackup: boolean }): Promise<void> {
    const { isr, leader, leaderEpoch } = this.image
    this.isStale = true
    if (isr.includes(2)) this.publish({ isr: [2], leader: 2, leaderEpoch: leaderEpoch + (leader === 2 ? 0 : 1) })
    else this.elect(1)
    await this.#reopen(1, fromBackup)
    this.isStale = false
  }

  /** Restores the metadata and these logs from the backup, so leader epochs are reused. */
  async restoreCluster({ logs = FIRST.replicas } = {}): Promise<void> {
    this.image = { ...FIRST, leaderEpoch: 1 }
    this.isStale = false
    for (const id of FIRST.replicas) await this.#reopen(id, logs.includes(id))
  }

  async #reopen(id: number, fromBackup: boolean): Promise<void> {
    const old = this.#replica(id)
    old.tiering.remote?.close()
    await this.#parts.finished(old[Symbol.asyncDispose]())
    const directory = fromBackup ? `/data/${++this.#serial}-${id}` : old.log.directory
    if (fromBackup) {
      const log = await this.#parts.finished(this.#parts.open({ directory }))
      for (const batch of this.#backup) log.appendAsFollower(batch, 0)
      await this.#parts.finished(log.whenSynced().then(() => log[Symbol.asyncDispose]()))
    }
    await this.#open(id, { directory, isReopened: true })
  }

  /** Appends a record with acks=1 if the replica accepts it, even if the replica is no longer the leader. */
  async append(id: number): Promise<boolean> {
    const partition = this.#replica(id)
    const buffer = testBatch({ timestampsMs: [NOW_MS + ++this.#serial] })
    const { kind } = partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
    await this.#parts.finished(partition.log.whenSynced())
    return kind === 'appended'
  }

  /**
   * Produces and commits a record, unless the leader rejects it. A follower that cannot replicate the record is removed
   * from the ISR.
   */
  async produce(): Promise<boolean> {
    const leader = this.#leader
    if (leader.image !== this.image || !(await this.append(this.image.leader))) return false
    const offset = leader.logEndOffset - 1
    assert.ok(!this.#uploaded.has(offset), `The leader reuses the uploaded offset ${offset}`)
    if (this.image.isr.length > 1 && !(await this.#fetch())) this.publish({ isr: [this.image.leader] })
    return true
  }

  async rejoin(): Promise<void> {
    if (this.#leader.image === this.image && (await this.#fetch())) this.publish({ isr: [1, 2] })
  }

  /** Lets the follower fetch, and returns whether it has caught up. */
  async #fetch(): Promise<boolean> {
    const [leader, replicaId] = [this.#leader, this.#followerId]
    const follower = this.#replica(replicaId)
    if (follower.leaderEpoch !== leader.leaderEpoch || !leader.isLeader || leader.recovery.isActive) return false
    const [role, { log, logStartOffset }] = [follower.followerRole, leader]
    const range = { startOffset: log.logStartOffset, endOffset: log.logEndOffset }
    for (let round = 0; round < 6; round++) {
      const { fetchOffset, lastFetchedEpoch } = role.fetchPosition
      const shared = log.leaderEpochs.endOffsetFor(lastFetchedEpoch, log.logEndOffset)
      if (shared && lastFetchedEpoch >= 0 && (shared.epoch < lastFetchedEpoch || shared.endOffset < fetchOffset)) {
        await this.#connected(replicaId, () => role.truncateToShared(shared))
      } else if (fetchOffset < range.startOffset || (!shared && lastFetchedEpoch >= 0))
        await this.#connected(replicaId, () => role.resetTo(range))
      else {
        const batches = await this.#parts.finished(readBatches(log, fetchOffset))
        if (batches.some((batch) => batchLeaderEpoch(batch, 0) > leader.leaderEpoch)) return false
        await this.#parts.finished(role.appendFetched(batches, { highWatermark: leader.highWatermark, logStartOffset }))
        leader.leaderRole!.observeFollower({
          replicaId,
          brokerEpoch: 1,
          readOffset: range.endOffset,
          syncedOffset: range.endOffset,
          logStartOffset,
        })
        return true
      }
    }
    return false
  }

  async #connected(id: number, work: () => Promise<unknown>): Promise<void> {
    await this.#parts.time.settle()
    this.#connectedId = id
    await this.#parts
      .finished(work())
      .catch((error: unknown) => assert.ok(error instanceof RemoteLogError, error as Error))
    this.#connectedId = 0
  }

  /**
   * Triggers the periodic manifest read. The replica acts as leader or follower according to its own metadata, which
   * may be stale.
   */
  async readManifest(id: number): Promise<void> {
    const { tiering, isLeader, leaderEpoch } = this.#replica(id)
    const { remote } = tiering
    if (!(remote instanceof RemoteLog)) return
    await this.#connected(id, async () => {
      await remote.segments({ ageMsMax: -1 })
      if (isLeader) await remote.verify(leaderEpoch)
    })
  }

  /** Lets the leader take over the manifest, commit two records, and upload its closed segments. */
  async upload(): Promise<boolean> {
    const id = this.image.leader
    await this.readManifest(id)
    this.raiseEpoch()
    await this.readManifest(id)
    if (!((await this.produce()) && (await this.produce()))) return false
    const { tiering, log } = this.#leader
    const { remote } = tiering
    if (!(remote instanceof RemoteLog)) return true
    await this.#connected(id, () => this.#writers.get(remote)!.run())
    const endOffset = remote.knownSegments?.at(-1)?.endOffset ?? 0
    for (const batch of await this.#parts.finished(readBatches(log))) {
      const [offset, name] = [batchBaseOffset(batch, 0), nameOf(batch)]
      if (offset >= endOffset || this.#uploaded.has(offset)) continue
      this.#uploaded.set(offset, name)
    }
    return endOffset === log.logEndOffset - 1
  }

  /** Returns a summary of the replicas' state. Must be called after each event. */
  async observe(): Promise<string> {
    await this.#parts.time.settle()
    const states: unknown[] = [this.image.leader, this.image.isr, this.isStale, this.isTiered, this.#uploaded.size]
    for (const partition of this.#replicas.values()) {
      const { highWatermark, image, epochs } = partition
      const { remote, recovery } = partition.tiering
      const batches = await this.#parts.finished(readBatches(partition.log))
      const lag = Math.min(2, this.image.leaderEpoch - image.leaderEpoch)
      const records = batches.map((batch) => [batchBaseOffset(batch, 0), batchLeaderEpoch(batch, 0)])
      states.push(lag, image.leader, image.isr, records, highWatermark, epochs.isBelowCopied)
      states.push(remote?.isKnown, recovery.isActive, recovery.completeness.isComplete, Math.min(2, image.leaderEpoch))
    }
    return JSON.stringify(states)
  }

  /**
   * Runs the final check: replica 1 becomes the leader, and receives a produce request before it first reads the
   * manifest. It must accept records and must have every uploaded record.
   */
  async check(): Promise<void> {
    if (this.image.leader !== 1) this.elect(1)
    this.isStale = false
    this.publish()
    await this.produce()
    await this.readManifest(1)
    this.raiseEpoch()
    assert.ok(await this.upload(), 'The partition does not accept or upload records')
    for (const [offset, name] of this.#uploaded) {
      let found = 'nothing'
      await this.#connected(1, async () => {
        const batch = await this.#leader.reads.batchAt(offset, 'follower')
        if (batch !== null) found = nameOf(batch)
      })
      assert.equal(found, name, `The uploaded record at offset ${offset} is lost`)
    }
  }
}

/** Identifies a batch by its offset and its first timestamp. */
function nameOf(batch: Buffer): string {
  return `${batchBaseOffset(batch, 0)}:${batch.readBigInt64BE(27)}`
}
