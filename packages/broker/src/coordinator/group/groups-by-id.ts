/**
 * The groups of one state machine, keyed by id. Tracks which groups exist, by type. Only `apply` adds and removes
 * groups: a group that a request creates is added when its first record is applied.
 */
import type { RecordOrigin, StateRead } from '../runtime/state-machine.ts'
import { Uncommitted } from '../runtime/uncommitted-changes.ts'
import { ClassicGroup } from './classic/classic-group.ts'
import { ConsumerGroup, type ConsumerGroupParts } from './consumer/consumer-group.ts'
import type { Subscription } from './first-subscriptions.ts'
import { type GroupEnvironment, type ListedGroup, listedGroup } from './group.ts'
import { type GroupRecord, groupIdOf } from './group-records.ts'
import { ShareGroup, type ShareGroupParts } from './share/share-group.ts'
import { StreamsGroup } from './streams/streams-group.ts'
import type { TopicWatch } from './topic-watch.ts'

export type AnyGroup = ClassicGroup | ConsumerGroup | ShareGroup | StreamsGroup

/** The record types whose tombstone removes a group from the state machine. */
const GROUP_ENDS: ReadonlySet<GroupRecord['type']> = new Set([
  'groupMetadata',
  'consumerGroupMetadata',
  'shareGroupMetadata',
  'streamsGroupMetadata',
])

/** A group's ListGroups entry before uncommitted records changed it, or null if the group did not exist. */
interface CommittedListing {
  readonly listed: ListedGroup | null
}

export class Groups {
  readonly #environment: GroupEnvironment
  readonly #initializeShares: ShareGroupParts['initialize']
  readonly #watch: TopicWatch
  readonly #byId = new Map<string, AnyGroup>()
  /**
   * The group created by the current step. A step and its records are handled in one event loop turn, so there is at
   * most one.
   */
  #created: AnyGroup | null = null
  readonly #uncommitted = new Uncommitted<CommittedListing>()
  /**
   * Uncommitted changes by group id. `endOf` is the high watermark at which the current membership records are
   * committed; offset records are ignored.
   */
  readonly uncommitted: Pick<Uncommitted<CommittedListing>, 'committed' | 'takeOver' | 'endOf'> = this.#uncommitted

  constructor(environment: GroupEnvironment, watch: TopicWatch, initializeShares: ShareGroupParts['initialize']) {
    this.#environment = environment
    this.#initializeShares = initializeShares
    this.#watch = watch
  }

  get all(): ReadonlyMap<string, AnyGroup> {
    return this.#byId
  }

  get(groupId: string): AnyGroup | undefined {
    return this.#byId.get(groupId)
  }

  /** Lists all groups with their committed state. */
  list(): StateRead<ListedGroup[]> {
    const reply: ListedGroup[] = []
    let requiredHighWatermark = 0
    for (const groupId of new Set([...this.#byId.keys(), ...this.#uncommitted.keys()])) {
      const reading = this.#uncommitted.read(groupId)
      const listed = reading.before === null ? this.#listed(groupId) : reading.before.listed
      if (reading.before === null)
        requiredHighWatermark = Math.max(requiredHighWatermark, reading.requiredHighWatermark)
      if (listed !== null) reply.push(listed)
    }
    return { reply, requiredHighWatermark }
  }

  /**
   * Registers a group that a request has created. The group is added when its first record is applied: in this event
   * loop turn, or never if the log rejects the record.
   */
  registerOnFirstRecord<G extends AnyGroup>(group: G): G {
    this.#created = group
    return group
  }

  /** Returns the constructor arguments of a consumer group. */
  partsOf(groupId: string): ConsumerGroupParts {
    return {
      groupId,
      environment: this.#environment,
      watch: this.#watch,
      registerOnFirstRecord: (successor) => this.registerOnFirstRecord(successor),
    }
  }

  /** Creates a share group that is not in the log yet. */
  newShareGroup(groupId: string): ShareGroup {
    return new ShareGroup({
      groupId,
      environment: this.#environment,
      watch: this.#watch,
      initialize: this.#initializeShares,
    })
  }

  /** Creates a streams group that is not in the log yet. */
  newStreamsGroup(groupId: string): StreamsGroup {
    return new StreamsGroup({ groupId, environment: this.#environment, watch: this.#watch })
  }

  /** Creates the group if it does not exist, because an offset commit creates a group even without members. */
  keepForOffsets(groupId: string, endOffset: number): void {
    if (this.#byId.has(groupId)) return
    this.#changing(groupId, endOffset)
    this.#byId.set(groupId, new ClassicGroup(groupId, this.#environment))
  }

  apply(record: Exclude<GroupRecord, { type: 'offsetCommit' | 'firstSubscription' }>, origin: RecordOrigin): void {
    const groupId = groupIdOf(record)
    this.#changing(groupId, origin.endOffset)
    const kind = kindOf(record)
    const known = this.#byId.get(groupId)
    // Ignore the tombstone of a group that was replaced by a group of another type, or whose other records were all
    // compacted away.
    if (record.value === null && known?.kind !== kind) return
    const group = known?.kind === kind ? known : this.#begin(groupId, kind)
    if (record.value === null && GROUP_ENDS.has(record.type)) this.#byId.delete(groupId)
    group.apply(record, origin)
  }

  #changing(groupId: string, endOffset: number): void {
    this.#uncommitted.changing(groupId, endOffset, () => ({ listed: this.#listed(groupId) }))
  }

  #listed(groupId: string): ListedGroup | null {
    const group = this.#byId.get(groupId)
    return group === undefined ? null : listedGroup(group)
  }

  #begin(groupId: string, kind: AnyGroup['kind']): AnyGroup {
    const created = this.#created
    this.#created = null
    const group = created?.groupId === groupId && created.kind === kind ? created : this.#make(groupId, kind)
    this.#byId.set(groupId, group)
    return group
  }

  #make(groupId: string, kind: AnyGroup['kind']): AnyGroup {
    switch (kind) {
      case 'classic':
        return new ClassicGroup(groupId, this.#environment)
      case 'consumer':
        return new ConsumerGroup(this.partsOf(groupId))
      case 'share':
        return this.newShareGroup(groupId)
      case 'streams':
        return this.newStreamsGroup(groupId)
    }
  }
}

/** What the group's members subscribe to, as far as that is known. */
export function subscriptionOf(group: AnyGroup): Subscription {
  return { topics: group.subscribedTopics() ?? [], regexes: group.kind === 'consumer' ? group.resolvedRegexes() : [] }
}

function kindOf({ type }: GroupRecord): AnyGroup['kind'] {
  if (type === 'groupMetadata') return 'classic'
  if (type.startsWith('streams')) return 'streams'
  return type.startsWith('share') ? 'share' : 'consumer'
}
