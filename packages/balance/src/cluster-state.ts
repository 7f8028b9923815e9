/**
 * The input to the planner (plan.ts): brokers, and partitions with their replicas. snapshot.ts fetches it from the
 * cluster.
 */

export interface BalancedBroker {
  readonly id: number
  readonly rack: string | null
  /** The host, if known. Replicas are spread over hosts first, and then over racks. */
  readonly host?: string
  /**
   * The number of bytes that may be copied to the broker, excluding the reserved disk space. Undefined if the broker
   * does not report its free space, in which case there is no limit.
   */
  readonly freeBytes?: number
  /**
   * The size of the largest replica that may be copied to it, if that is less: a replica must fit into one log
   * directory.
   */
  readonly replicaBytesMax?: number
  /** Brokers with the same value share their free space. */
  readonly disk?: string
}

/** What clients produce to a partition and consume from it, per second. */
export interface Traffic {
  readonly bytesIn: number
  readonly bytesOut: number
  /** The produced batches, and the fetches that returned records. */
  readonly requests: number
}

export interface BalancedPartition {
  readonly topic: string
  readonly partition: number
  /**
   * The broker ids of the replicas, with the preferred leader first. For a partition that is being reassigned, these
   * are the target replicas.
   */
  readonly replicas: readonly number[]
  /** The id of the leader, or −1 if the partition has no leader. */
  readonly leader: number
  /** The size of one replica. */
  readonly bytes: number
  /** Undefined if it was not measured. */
  readonly traffic?: Traffic
  /** Whether the partition is already being reassigned. The plan leaves such a partition unchanged. */
  readonly isMoving: boolean
  /** Whether its replicas must not be copied only to make the brokers more even. */
  readonly isPinned?: boolean
  /** The replicas that are not in the ISR, or are offline. */
  readonly lagging?: readonly number[]
  /** The replicas on running brokers whose log or log directory has failed. */
  readonly offline?: readonly number[]
  /**
   * The ISR, for internal topics only. Internal topics gain replicas automatically when brokers join, so a replica may
   * stay on a drained broker if no other broker can host it.
   */
  readonly inSync?: readonly number[]
}

export interface ClusterState {
  /** The running brokers, sorted by id. */
  readonly brokers: readonly BalancedBroker[]
  /**
   * The host of each registered broker by its id, including the stopped ones. If omitted, only those of `brokers` are
   * known.
   */
  readonly hosts?: ReadonlyMap<number, string>
  /** The same for their racks. */
  readonly racks?: ReadonlyMap<number, string | null>
  readonly partitions: readonly BalancedPartition[]
}

/** The broker that gives a replica or a leadership, and the one that takes it. */
export interface Way {
  readonly from: number
  readonly to: number
}

export function isRunning({ brokers }: Pick<ClusterState, 'brokers'>, id: number): boolean {
  return brokers.some((broker) => broker.id === id)
}

export function keyOf({ topic, partition }: { readonly topic: string; readonly partition: number }): string {
  return `${topic}-${partition}`
}
