/** The state of a cluster from which plan.ts makes a plan: brokers, and partitions with their replicas. snapshot.ts reads it. */

export interface BalancedBroker {
  readonly id: number
  readonly rack: string | null
  /** The advertised host: brokers without a rack that have the same host are treated as one machine. Absent if unknown. */
  readonly host?: string
  /** How many bytes may be copied to the broker, excluding the reserve. Undefined, meaning no limit, if the broker does not report it. */
  readonly freeBytes?: number
}

export interface BalancedPartition {
  readonly topic: string
  readonly partition: number
  /** Broker ids, the preferred leader first. If the partition is being reassigned, the replicas that it will have. */
  readonly replicas: readonly number[]
  /** −1 if the partition has no leader. */
  readonly leader: number
  /** The size of one replica. */
  readonly bytes: number
  /** The partition is being reassigned already. The plan does not change it. */
  readonly isMoving: boolean
  /**
   * The ISR, for internal topics only. Internal topics gain replicas automatically when brokers join, so one replica may stay on a drained
   * broker if no other broker can take it.
   */
  readonly inSync?: readonly number[]
}

export interface ClusterState {
  /** The running brokers, sorted by id. */
  readonly brokers: readonly BalancedBroker[]
  readonly partitions: readonly BalancedPartition[]
}
