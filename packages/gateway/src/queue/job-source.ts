/**
 * Acquires jobs from one queue on behalf of one caller. It acquires a job only when a request is waiting, so the
 * gateway never holds jobs that other workers could run. While the queue is empty, one request at a time polls the
 * leaders, and the others are queued.
 */
import { getOrInsert, randomUuid, Semaphore } from '@ottla/base'
import { type Client, isRetriable } from '@ottla/client'
import type { ShareConsumer } from '@ottla/client/consumer'
import { joinQueue } from '@ottla/client/queue'
import { ProtocolError } from '@ottla/protocol'
import type { Job, JobLocks, Session } from './job-locks.ts'
import { SessionLanes } from './session-lanes.ts'

/**
 * The long-poll timeout for one leader. A job that becomes available on another leader is delayed by at most this time.
 */
const POLL_MS = 250
/** No further jobs are added to a response once it has reached this size. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024
/**
 * The maximum number of share sessions that hold no job. A higher limit would not help, because their fetches share one
 * connection.
 */
const CONCURRENT_FETCHES_MAX = 4

export interface TakeOptions {
  readonly limit: number
  readonly waitMs: number
  /** Once this returns false, the request sends nothing more to the brokers, and only waits for `waitMs` to pass. */
  readonly mayFetch: () => boolean
  readonly signal: AbortSignal
}

/** The jobs that one request has acquired, and the last error from a leader. */
interface Acquisition extends TakeOptions {
  readonly jobs: Job[]
  bytes: number
  error: unknown
}

type Leader = Omit<Session, 'memberId'>

export class JobSource implements AsyncDisposable {
  readonly #client: Client
  readonly #queue: string
  readonly #locks: JobLocks
  /**
   * A group member that fetches no records. Its heartbeats make the coordinator initialize the group's partitions,
   * including new ones.
   */
  readonly #member: ShareConsumer
  readonly #pollLanes: SessionLanes
  readonly #fetches = new Semaphore({ permitsMax: CONCURRENT_FETCHES_MAX })
  /** The requests that are waiting for a job, in FIFO order. Only the first request polls the brokers. */
  readonly #waiters = new Set<AbortController>()
  /**
   * The ids of members whose session holds no job, by leader. The ids are reused so that empty polls do not accumulate
   * sessions.
   */
  readonly #idleMembers = new Map<number, string[]>()
  #rotation = 0

  /** Creates the queue if necessary. Rejects with ProtocolError, for example if an ACL is missing. */
  static async open(client: Client, { queue, locks }: { queue: string; locks: JobLocks }): Promise<JobSource> {
    return new JobSource(client, { queue, locks, member: await joinQueue(client, queue) })
  }

  private constructor(
    client: Client,
    { queue, locks, member }: { queue: string; locks: JobLocks; member: ShareConsumer },
  ) {
    this.#client = client
    this.#queue = queue
    this.#locks = locks
    this.#member = member
    this.#pollLanes = new SessionLanes(client)
  }

  /**
   * Whether the group member has failed, for example while an ACL was missing. New partitions are then no longer
   * initialized.
   */
  get hasEnded(): boolean {
    return this.#member.hasEnded
  }

  /**
   * Acquires jobs. Rejects only if none was acquired and a leader failed in the last attempt. The caller must release
   * undelivered jobs.
   */
  async take(options: TakeOptions): Promise<Job[]> {
    const deadlineMs = this.#nowMs + options.waitMs
    const acquisition: Acquisition = { ...options, jobs: [], bytes: 0, error: null }
    await this.#sweep(acquisition)
    if (this.#isWaiting(acquisition, deadlineMs)) await this.#wait(acquisition, deadlineMs)
    if (acquisition.jobs.length === 0 && acquisition.error !== null) throw acquisition.error
    return acquisition.jobs
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#member.leave()
  }

  get #nowMs(): number {
    return this.#client.ports.clock.monotonicMs()
  }

  #isWaiting({ jobs, signal, error }: Acquisition, deadlineMs: number): boolean {
    return jobs.length === 0 && !signal.aborted && this.#nowMs < deadlineMs && (error === null || isRetriable(error))
  }

  async #wait(acquisition: Acquisition, deadlineMs: number): Promise<void> {
    const { timers } = this.#client.ports
    const wakeUp = new AbortController()
    this.#waiters.add(wakeUp)
    try {
      const signal = AbortSignal.any([acquisition.signal, wakeUp.signal])
      if (this.#waiters.size > 1) await timers.sleep(deadlineMs - this.#nowMs, { signal }).catch(() => {})
      while (this.#isWaiting(acquisition, deadlineMs)) {
        const waitMs = Math.ceil(Math.min(POLL_MS, deadlineMs - this.#nowMs))
        const [leader] = acquisition.error === null && acquisition.mayFetch() ? await this.#leaders(acquisition) : []
        if (leader === undefined) await timers.sleep(waitMs)
        else await this.#acquire(leader, { taking: acquisition, waiting: { waitMs, lanes: this.#pollLanes } })
        await this.#sweep(acquisition)
      }
    } finally {
      this.#waiters.delete(wakeUp)
      this.#waiters.values().next().value?.abort()
    }
  }

  /** Acquires the currently available jobs from the partition leaders, without long polling. */
  async #sweep(acquisition: Acquisition): Promise<void> {
    acquisition.error = null
    const wantsMore = (): boolean =>
      acquisition.jobs.length < acquisition.limit &&
      acquisition.bytes < RESPONSE_BYTES_MAX &&
      !acquisition.signal.aborted &&
      acquisition.mayFetch()
    if (!acquisition.mayFetch()) return
    await this.#fetches.acquire()
    try {
      for (const leader of await this.#leaders(acquisition)) {
        while (wantsMore() && (await this.#acquire(leader, { taking: acquisition, waiting: null })));
      }
    } finally {
      this.#fetches.release()
    }
  }

  /**
   * Returns whether a job was acquired. Never rejects, because the request may already hold jobs from other leaders.
   */
  async #acquire(
    leader: Leader,
    { taking, waiting }: { taking: Acquisition; waiting: Parameters<JobLocks['acquire']>[1] },
  ): Promise<boolean> {
    const idle = getOrInsert(this.#idleMembers, leader.nodeId, () => [])
    const memberId = idle.pop() ?? randomUuid(this.#client.ports.random)
    // The partitions are rotated because a broker starts each new session at the first partition, which would starve
    // the others.
    const partitions = rotated(
      leader.partitions,
      Math.floor(this.#client.ports.random.float() * leader.partitions.length),
    )
    try {
      const job = await this.#locks.acquire({ ...leader, memberId, partitions }, waiting)
      if (job === null) idle.push(memberId)
      else {
        taking.jobs.push(job)
        taking.bytes += (job.record.key?.length ?? 0) + (job.record.value?.length ?? 0)
      }
      return job !== null
    } catch (error) {
      // If the response was lost, the session may hold a job until its connection closes, so the member id is not
      // reused.
      if (error instanceof ProtocolError) idle.push(memberId)
      this.#failed(taking, error)
      return false
    }
  }

  /** Returns the leaders in an order that rotates with each call. */
  async #leaders(acquisition: Acquisition): Promise<Leader[]> {
    const queue = this.#queue
    try {
      const { topicId, partitions } = await this.#client.metadata.find(queue, { timeoutMs: 0, autoCreate: false })
      const byLeader = Map.groupBy(partitions, ({ leaderId }) => leaderId)
      if (byLeader.delete(-1)) this.#failed(acquisition, new ProtocolError('LEADER_NOT_AVAILABLE'))
      const leaders = Array.from(byLeader, ([nodeId, led]) => ({
        queue,
        topicId,
        nodeId,
        partitions: led.map(({ partition }) => partition),
      }))
      return rotated(leaders, this.#rotation++)
    } catch (error) {
      this.#failed(acquisition, error)
      return []
    }
  }

  #failed(acquisition: Acquisition, error: unknown): void {
    acquisition.error = error
    // A failed refresh is ignored, because the next fetch then fails too and triggers another refresh.
    this.#client.metadata.refresh().catch(() => {})
  }
}

function rotated<T>(items: readonly T[], rotation: number): T[] {
  const first = rotation % Math.max(1, items.length)
  return [...items.slice(first), ...items.slice(0, first)]
}
