/**
 * The group coordinator. Handlers reach a group through `submit` and `read` of `runtime/coordinator.ts`. This class
 * adds group settings, and queries across all groups on this broker.
 */

import { type LimitUse, type Random, randomUuid, SampledLimit } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { codecOf } from '@ottla/protocol/records'
import { Coordinator, type CoordinatorParts } from '../runtime/coordinator.ts'
import type { CoordinatorEvent } from '../runtime/events.ts'
import { ALL_PENDING_IDS_MAX } from './classic/join-group.ts'
import { dormantBytesMax, firstKeptDay } from './dormant-offsets.ts'
import type { Group, ListedGroup } from './group.ts'
import type { ListFilters } from './group-admin.ts'
import type { Dormancy } from './group-cleanup.ts'
import { GroupMachine, type GroupProgress } from './group-machine.ts'
import { type GroupSettings, GroupSettingsReader } from './group-settings.ts'
import { RemovalLoops } from './removal-loops.ts'
import type { Initialization } from './share/share-group-context.ts'
import { StaleRequests } from './stale-requests.ts'

export const OFFSETS_TOPIC = '__consumer_offsets'

export interface PartitionProgress {
  /** −1 if the group has no offset in the partition. */
  readonly committed: number
  /** Whether its members have left. Consumers that commit without subscribing are never members. */
  readonly isStopped: boolean
}

export class GroupCoordinator extends Coordinator<GroupMachine> {
  /** The broker's settings, with the group's own overrides applied. */
  readonly settings: (groupId: string) => GroupSettings
  readonly #clock: Clock
  readonly #allPendingIds: SampledLimit
  readonly #onEvent: CoordinatorParts['onEvent']
  readonly #loops: RemovalLoops
  /** The user of each group's first event that had one. It is charged for the events that no request causes. */
  readonly #owners = new WeakMap<Group, string>()

  constructor(
    parts: CoordinatorParts & {
      readonly random: Random
      readonly memoryBytesMax: () => number
      /** Asks the share coordinator to initialize share-partition states for a share group. */
      readonly initializeShares: (initialization: Initialization) => void
    },
  ) {
    const { config, image, random, initializeShares } = parts
    const reader = new GroupSettingsReader(parts)
    const settings = (groupId: string) => reader.of(groupId)
    const allPendingIds = new SampledLimit({
      name: 'pending_member_ids',
      max: ALL_PENDING_IDS_MAX,
      clock: parts.clock,
      sum: () => this.#countPendingIds(),
    })
    const environment = { image, settings, newUuid: () => javaUuid(random), allPendingIds }
    const expiryCheckIntervalMs = () => config().int('offsets.retention.check.interval.ms')
    const staleRequests = new StaleRequests()
    const dormancy: Dormancy = {
      firstKeptDay: () => {
        if (config().isSet('offsets.retention.minutes')) return null
        const usages = Array.from(this.machines(), ({ dormantBytes }) => dormantBytes)
        return firstKeptDay(usages, dormantBytesMax(parts.memoryBytesMax()))
      },
      evicted: (group) =>
        parts.logger.warn(
          'The offsets of stopped groups exceed their share of the memory, so those of this group expire. It has not used them for over a week. Delete the groups that you do not need, or set offsets.retention.minutes',
          { event: 'group.offsets-evicted', group },
        ),
    }
    super({
      ...parts,
      topicName: OFFSETS_TOPIC,
      onEvent: (event) => this.#report(event),
      makeMachine: () =>
        new GroupMachine({
          environment,
          expiryCheckIntervalMs,
          initializeShares,
          staleRequests,
          dormancy,
          evidence: () => parts.clock.evidence?.(),
        }),
      settings: () => ({
        commitTimeoutMs: config().int('offsets.commit.timeout.ms'),
        codec: codecOf(config().int('offsets.topic.compression.codec')) ?? 'none',
        appendsUnderMinIsr: true,
      }),
    })
    this.settings = settings
    this.#clock = parts.clock
    this.#allPendingIds = allPendingIds
    this.#onEvent = parts.onEvent
    this.#loops = new RemovalLoops({ clock: parts.clock, positionOf: (groupId) => this.#positionOf(groupId) })
  }

  #report(event: CoordinatorEvent): void {
    const group = this.loadedMachine(event.name)?.groups.get(event.name)
    const first = group && this.#owners.get(group)
    if (group !== undefined && first === undefined && event.principal !== undefined)
      this.#owners.set(group, event.principal)
    for (const one of this.#loops.follow(event)) this.#onEvent?.({ ...one, owner: event.principal ?? first })
  }

  #positionOf(groupId: string): number | null {
    const machine = this.loadedMachine(groupId)
    if (machine === null || machine.groups.get(groupId)?.kind === 'share') return null
    let sum = 0
    for (const partitions of machine.offsetsOf(groupId).values())
      for (const { offset } of partitions.values()) sum += offset
    return sum
  }

  /** Returns null unless this broker coordinates the group. */
  progressIn(groupId: string, { topic, partition }: { topic: string; partition: number }): PartitionProgress | null {
    const machine = this.loadedMachine(groupId)
    const group = machine?.groups.get(groupId)
    if (group === undefined) return null
    const committed = machine!.offsetsOf(groupId).get(topic)?.get(partition)?.offset ?? -1
    return { committed, isStopped: group.isEmpty() && Boolean(group.protocolType) }
  }

  override limits(): LimitUse[] {
    return [...super.limits(), this.#allPendingIds.use]
  }

  #countPendingIds(): number {
    let count = 0
    for (const { groups } of this.machines())
      for (const group of groups.values()) if (group.kind === 'classic') count += group.members.pending.size
    return count
  }

  /** For metrics: the number of groups and offsets that are loaded on this broker. */
  counts(): { groups: number; offsets: number } {
    const machines = [...this.machines()]
    return {
      groups: machines.reduce((sum, { groups }) => sum + groups.size, 0),
      offsets: machines.reduce((sum, { offsetCount }) => sum + offsetCount, 0),
    }
  }

  /** Yields the committed offsets of each group that is loaded on this broker, for metrics. */
  *progress(): Generator<GroupProgress> {
    for (const machine of this.machines()) yield* machine.progress(this.#clock.wallMs())
  }

  /** Whether KIP-848 is enabled by both the broker configuration and the finalized features. */
  get supportsConsumerProtocol(): boolean {
    return this.settings('').consumerProtocolEnabled
  }

  /** Whether the finalized features enable share groups. */
  get hasShareGroups(): boolean {
    return this.settings('').shareGroupsEnabled
  }

  /** Whether streams groups are enabled by both the broker configuration and the finalized features. */
  get hasStreamsGroups(): boolean {
    return this.settings('').streams.isEnabled
  }

  /** Lists the groups in the partitions that this broker leads. */
  list(filters: ListFilters): Promise<ListedGroup[]> {
    return this.readAll((machine) => machine.list(filters, this.#clock.wallMs()))
  }
}

/** Returns a random UUID in the format of `java.util.UUID`. */
function javaUuid(random: Random): string {
  const hex = Buffer.from(randomUuid(random), 'base64url').toString('hex')
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-')
}
