/**
 * The offsets of share groups, which the share coordinator stores. This file initializes them for the groups on this
 * broker, and lets operators describe, alter and delete them. The group coordinator records each change before it
 * starts and again after it completes, so a new coordinator can determine which share-partition states may exist.
 *
 * The changes to one group are serialized. Methods reject with a ProtocolError if the group rejects the whole change.
 */

import { type Logger, taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import { pause, type Timers } from '@ottla/base/time'
import type { Uuid } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { LeaderOffset, LeaderOffsets } from '../../runtime/leader-offsets.ts'
import type { Operation } from '../../runtime/state-machine.ts'
import type { ShareStates } from '../../share/share-states.ts'
import { addTo, type TopicPartitions } from '../assignors/topic-partitions.ts'
import type { DeletedGroup } from '../group-admin.ts'
import type { GroupCoordinator } from '../group-coordinator.ts'
import type { GroupMachine } from '../group-machine.ts'
import type { Initialization } from './share-group-context.ts'
import type { StateDeletion } from './stored-partition-changes.ts'

export interface ShareOffsetsOptions extends WithProbes {
  readonly groups: GroupCoordinator
  readonly states: ShareStates
  readonly leaders: LeaderOffsets
  readonly timers: Timers
  readonly logger: Logger
}

export interface DescribedShare {
  /** The share-partition start offset, or -1 if it is not known yet. */
  readonly startOffset: number
  readonly leaderEpoch: number
  /** The number of records whose delivery is not complete, or -1 if unknown. */
  readonly lag: number
  /** The encoded set of the finished offsets after the start offset, if it was requested. */
  readonly finished?: Buffer | null
  readonly error: ErrorName
}

/** The outcome for each partition: NONE, or the error that prevented the change. */
export type ShareOutcomes = (topicId: Uuid, index: number) => ErrorName

const UNKNOWN_SHARE: DescribedShare = { startOffset: -1, leaderEpoch: 0, lag: -1, error: 'NONE' }
/** The maximum number of concurrent requests to the share coordinator, so that other clients are not starved. */
const AT_ONCE_MAX = 100
/** The backoff before retrying the write of the record that marks a change as complete. */
const END_RETRY_MS = 500

interface Alteration {
  readonly outcomeOf: ShareOutcomes
  /** Undefined or −1 if the start offset was not known. */
  readonly offsetBefore: (topicId: Uuid, index: number) => number | undefined
}

export class ShareOffsets implements Disposable {
  readonly #options: ShareOffsetsOptions
  readonly #stopped = new AbortController()
  /** The most recently queued change for each group with changes in progress. */
  readonly #last = new Map<string, Promise<unknown>>()

  constructor(options: ShareOffsetsOptions) {
    this.#options = options
  }

  /**
   * Initializes the partitions that a group consumes for the first time. With a start offset of -1, the partition
   * leader chooses the offset from the group's settings.
   */
  initialize(initialization: Initialization): void {
    const startOf = (topicId: Uuid, index: number): number =>
      initialization.younger.get(topicId)?.has(index) === true ? 0 : -1
    void this.#inOrder(initialization.groupId, () => this.#initialize(initialization, startOf)).catch(
      (error: unknown) => {
        this.#options.logger.error(
          'Failed to initialize share-partition state; the partitions cannot be assigned to share group members. Please report this error',
          {
            event: 'share-group.initialization-failed',
            ...taskFields('share-groups'),
            groupId: initialization.groupId,
            error,
          },
        )
      },
    )
  }

  /** Sets the group's start offsets. `offsets` is keyed by topic id and partition. */
  alter(groupId: string, offsets: ReadonlyMap<Uuid, ReadonlyMap<number, number>>): Promise<Alteration> {
    const partitions = new Map(Array.from(offsets, ([topicId, byIndex]) => [topicId, new Set(byIndex.keys())]))
    return this.#inOrder(groupId, async () => {
      const started = await this.#options.groups.submit<Omit<Initialization, 'groupId'>>(groupId, (machine, ticket) =>
        machine.alterShares(groupId, partitions, ticket),
      )
      const before = new Map<string, number>()
      await this.#each(partitions, async (topicId, partition) => {
        const { startOffset } = await this.#options.states.summary({ groupId, topicId, partition })
        before.set(`${topicId} ${partition}`, startOffset)
      })
      const startOf = (topicId: Uuid, index: number): number => offsets.get(topicId)!.get(index)!
      const { outcomeOf, notNoted } = await this.#initialize({ groupId, ...started }, startOf)
      // Fail if the change was not recorded, because the group's next coordinator would reinitialize the states from
      // the group's settings.
      if (notNoted !== null && partitions.size > 0) throw notNoted
      return { outcomeOf, offsetBefore: (topicId, index) => before.get(`${topicId} ${index}`) }
    })
  }

  /**
   * Deletes the share-partition states for the given topics, or for all topics if `topicIds` is null. Returns the
   * outcome for each topic that had state.
   */
  delete(groupId: string, topicIds: ReadonlySet<Uuid> | null): Promise<ReadonlyMap<Uuid, ErrorName>> {
    return this.#inOrder(groupId, () => this.#delete(groupId, topicIds))
  }

  /**
   * Deletes a group of any type. For a share group, the share-partition states are deleted first; if that fails, the
   * group is not deleted.
   */
  async deleteGroup(groupId: string): Promise<DeletedGroup> {
    const { groups } = this.#options
    const isShareGroup = await groups.read(groupId, (machine) => machine.isShareGroup(groupId))
    const remove = () => groups.submit<DeletedGroup>(groupId, (machine, ticket) => machine.delete(groupId, ticket))
    if (!isShareGroup) return remove()
    return this.#inOrder(groupId, async () => {
      const failed = (await this.#delete(groupId, null)).values().find((error) => error !== 'NONE')
      if (failed !== undefined) throw new ProtocolError(failed)
      return remove()
    })
  }

  /** The group's initialized partitions. */
  initialized(groupId: string): Promise<TopicPartitions> {
    return this.#options.groups.read(groupId, (machine) => machine.initializedShares(groupId))
  }

  async describe(
    groupId: string,
    topicPartitions: TopicPartitions,
    options: { readonly withFinished: boolean },
  ): Promise<(topicId: Uuid, index: number) => DescribedShare> {
    const shares = new Map<string, Awaited<ReturnType<ShareStates['summary']>>>()
    await this.#each(topicPartitions, async (topicId, partition) => {
      const summary = await this.#options.states.summary({ groupId, topicId, partition }, options)
      shares.set(`${topicId} ${partition}`, summary)
    })
    const endOf = await this.#options.leaders.of(topicPartitions, 'high watermark')
    return (topicId, index) => {
      const share = shares.get(`${topicId} ${index}`)
      return share === undefined
        ? UNKNOWN_SHARE
        : { ...described(share, endOf(topicId, index)), finished: share.finished }
    }
  }

  /** Stops all retries. */
  [Symbol.dispose](): void {
    this.#stopped.abort()
  }

  async #initialize(
    { groupId, change, stateEpoch, partitions }: Initialization,
    startOf: (topicId: Uuid, index: number) => number,
  ): Promise<{ readonly outcomeOf: ShareOutcomes; readonly notNoted: ProtocolError | null }> {
    const done = new Map<Uuid, Set<number>>()
    this.#options.probes?.reach('share.init-begun')
    const outcomeOf = await this.#each(partitions, async (topicId, partition) => {
      const startOffset = startOf(topicId, partition)
      await this.#options.states.initialize({ groupId, topicId, partition }, { stateEpoch, startOffset })
      addTo(done, topicId, partition)
    })
    this.#options.probes?.reach('share.init-stored')
    const notNoted = await this.#end(groupId, (machine, ticket) =>
      machine.ofShareGroup(groupId, ticket, (group) => group.endInitialization({ change, done }, ticket)),
    )
    return { outcomeOf, notNoted }
  }

  async #delete(groupId: string, topicIds: ReadonlySet<Uuid> | null): Promise<ReadonlyMap<Uuid, ErrorName>> {
    const { change, partitions } = await this.#options.groups.submit<StateDeletion>(groupId, (machine, ticket) =>
      machine.ofShareGroup(groupId, ticket, (group) => group.beginDeletion(topicIds, ticket)),
    )
    const outcomeOf = await this.#each(partitions, (topicId, partition) =>
      this.#options.states.delete({ groupId, topicId, partition }),
    )
    const outcomes = new Map(
      Array.from(partitions, ([topicId, indexes]) => {
        const failed = [...indexes].map((index) => outcomeOf(topicId, index)).find((error) => error !== 'NONE')
        return [topicId, failed ?? 'NONE'] as const
      }),
    )
    const done = new Set([...outcomes].filter(([, error]) => error === 'NONE').map(([topicId]) => topicId))
    await this.#end(groupId, (machine, ticket) =>
      machine.ofShareGroup(groupId, ticket, (group) => group.endDeletion({ change, done }, ticket)),
    )
    return outcomes
  }

  /**
   * Calls `action` for each partition. Never rejects: if `action` rejects, its error becomes that partition's outcome.
   */
  async #each(
    topicPartitions: TopicPartitions,
    action: (topicId: Uuid, index: number) => Promise<void>,
  ): Promise<ShareOutcomes> {
    const errors = new Map<string, ErrorName>()
    const all = [...topicPartitions].flatMap(([topicId, indexes]) =>
      Array.from(indexes, (index) => ({ topicId, index })),
    )
    for (let at = 0; at < all.length; at += AT_ONCE_MAX) {
      const pending = all.slice(at, at + AT_ONCE_MAX).map(async ({ topicId, index }) => {
        await action(topicId, index).catch((error: unknown) => {
          if (!(error instanceof ProtocolError)) throw error
          errors.set(`${topicId} ${index}`, error.error)
        })
      })
      await Promise.all(pending)
    }
    return (topicId, index) => errors.get(`${topicId} ${index}`) ?? 'NONE'
  }

  /**
   * Records the completion of a change, and returns the error if that fails. If the group has moved to another broker,
   * the new coordinator detects the incomplete change.
   */
  async #end(groupId: string, operation: Operation<GroupMachine, null>): Promise<ProtocolError | null> {
    const { groups, timers, logger } = this.#options
    const { signal } = this.#stopped
    while (!signal.aborted) {
      try {
        await groups.submit<null>(groupId, operation)
        return null
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error
        // The state machine that began the change was unloaded. Do not retry, because the group's later changes are
        // queued behind this change.
        if (error.error === 'FENCED_STATE_EPOCH') return new ProtocolError('NOT_COORDINATOR')
        // A leader that has lost its broker session also returns NOT_COORDINATOR. If that broker still leads the
        // partition, its state machine is still waiting for this completion, so retry.
        const isStillLeader = error.error === 'NOT_COORDINATOR' && groups.topic.ledPartitionOf(groupId) !== undefined
        if (error.error !== 'COORDINATOR_NOT_AVAILABLE' && !isStillLeader) return error
        logger.debug('Failed to record a change to the offsets of a share group; retrying', {
          event: 'share-group.offset-change-retried',
          groupId,
        })
        await pause(END_RETRY_MS, { timers, signal })
      }
    }
    return new ProtocolError('COORDINATOR_NOT_AVAILABLE')
  }

  async #inOrder<Result>(groupId: string, change: () => Promise<Result>): Promise<Result> {
    const before = this.#last.get(groupId) ?? Promise.resolve()
    const changed = before.then(change, change)
    this.#last.set(groupId, changed)
    try {
      return await changed
    } finally {
      if (this.#last.get(groupId) === changed) this.#last.delete(groupId)
    }
  }
}

function described(
  { startOffset, leaderEpoch, deliveryCompleteCount }: Awaited<ReturnType<ShareStates['summary']>>,
  end: LeaderOffset,
): DescribedShare {
  if (startOffset < 0 || deliveryCompleteCount < 0) return { startOffset, leaderEpoch, lag: -1, error: 'NONE' }
  if (typeof end === 'string') return { startOffset: 0, leaderEpoch: 0, lag: -1, error: end }
  return { startOffset, leaderEpoch, lag: end - startOffset - deliveryCompleteCount, error: 'NONE' }
}
