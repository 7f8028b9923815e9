/**
 * Decides, from one image, which replicas on impaired disks give way to the others (membership/offline-replicas.ts
 * lists them). The controller asks who may lead, and each leader asks who must stay out of its ISR. Nothing is stored,
 * so a replica is admitted again with the first image in which its partition needs it.
 *
 * Invariant: a demotion is an election within the ISR, or a shrink that leaves `min.insync.replicas`. So a wrong
 * verdict on a disk loses no record.
 */
import { isEligible, type MetadataImage, type PartitionImage, requiredInSync, type Uuid } from '@ottla/metadata'
import { failureDomains } from './broker-hosts.ts'

/** Slowness is only a guess, so it never reduces a partition to one host, or to one of several racks. */
const DOMAINS_MIN = 2

export interface DemotablePartition {
  readonly topicId: Uuid
  readonly state: Pick<PartitionImage, 'index' | 'replicas' | 'isr' | 'addingReplicas' | 'removingReplicas'>
  readonly minInSyncReplicas: number
}

export class Demotions {
  readonly #image: MetadataImage
  /** The documents of the brokers' current processes. */
  readonly #reports: MetadataImage['offlineReplicas']
  readonly #hostOf: ReturnType<typeof failureDomains>
  /** The only host whose slow replicas are demoted: the first that has reported any. */
  readonly #slowHost: string | number | undefined

  /** Returns null if no replica is damaged, failing or slow, as is usual. */
  static of(image: MetadataImage): Demotions | null {
    return hasImpairedDisks(image) ? new Demotions(image) : null
  }

  private constructor(image: MetadataImage) {
    const reports = [...image.offlineReplicas].filter(([id, { epoch }]) => image.brokers.get(id)?.epoch === epoch)
    const slowBrokers = reports.flatMap(([id, { slow }]) => (slow ? [{ id, since: slow.since }] : []))
    const [first] = slowBrokers.sort((a, b) => a.since - b.since || a.id - b.id)
    this.#image = image
    this.#reports = new Map(reports)
    this.#hostOf = failureDomains(image)
    this.#slowHost = first && this.#hostOf(first.id)
  }

  /**
   * Whether another ISR member should lead instead. A slow replica that must stay in the ISR delays producers in either
   * role.
   */
  isPassedOver(id: number, partition: DemotablePartition): boolean {
    const health = this.#healthOf(id, partition)
    if (health !== 'failing' && health !== 'damaged') return this.isKeptOutOfIsr(id, partition)
    return this.#othersInSync(id, partition).some((other) =>
      ['healthy', 'slow'].includes(this.#healthOf(other, partition)),
    )
  }

  /** Whether the replica must leave the ISR, or stay out of it. The result holds for one replica at a time. */
  isKeptOutOfIsr(id: number, partition: DemotablePartition): boolean {
    const health = this.#healthOf(id, partition)
    if (health !== 'failing' && health !== 'slow') return false
    const { state, minInSyncReplicas } = partition
    const others = this.#othersInSync(id, partition)
    const required = requiredInSync(state, minInSyncReplicas)
    if (health === 'failing') return others.length >= required && this.isPassedOver(id, partition)
    if (this.#hostOf(id) !== this.#slowHost || isAwaitedByReassignment(id, state)) return false
    const healthy = others.filter(
      (other) =>
        this.#healthOf(other, partition) === 'healthy' && this.#image.sessions.get(other)!.cannotWrite !== true,
    )
    if (healthy.length < required) return false
    if (new Set(healthy.map(this.#hostOf)).size < DOMAINS_MIN) return false
    return this.#rackCount(healthy) >= Math.min(DOMAINS_MIN, this.#rackCount(state.replicas))
  }

  #healthOf(
    id: number,
    { topicId, state: { index } }: DemotablePartition,
  ): 'healthy' | 'slow' | 'damaged' | 'failing' | 'offline' {
    const report = this.#reports.get(id)
    if (report?.replicas.get(topicId)?.has(index)) return 'offline'
    if (report?.failing?.get(topicId)?.has(index)) return 'failing'
    if (report?.damaged?.get(topicId)?.has(index)) return 'damaged'
    return report?.slow?.replicas.get(topicId)?.has(index) ? 'slow' : 'healthy'
  }

  #othersInSync(id: number, { state }: DemotablePartition): number[] {
    return state.isr.filter(
      (other) => other !== id && isEligible(this.#image, other) && this.#image.sessions.has(other),
    )
  }

  #rackCount(ids: readonly number[]): number {
    return new Set(ids.flatMap((id) => this.#image.brokers.get(id)?.rack ?? [])).size
  }
}

/** Whether a partition has enough replicas ever to do without a slow one. */
export function canSpareSlowReplica(state: DemotablePartition['state'], minInSyncReplicas: number): boolean {
  return state.replicas.length > Math.max(DOMAINS_MIN, requiredInSync(state, minInSyncReplicas))
}

export function hasImpairedDisks({ offlineReplicas }: MetadataImage): boolean {
  return offlineReplicas.values().some(({ damaged, failing, slow }) => (damaged ?? failing ?? slow) !== undefined)
}

/** A reassignment completes only when all its target replicas are in sync. */
function isAwaitedByReassignment(
  id: number,
  { addingReplicas = [], removingReplicas = [] }: DemotablePartition['state'],
): boolean {
  return addingReplicas.length + removingReplicas.length > 0 && !removingReplicas.includes(id)
}
