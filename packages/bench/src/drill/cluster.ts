/**
 * The three brokers of a drill: stops and starts them, asks them for the state of the partitions, and watches their
 * sessions and resources.
 */
import { writeFileSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { DescribeQuorum } from '@ottla/protocol/apis/55-describe-quorum.ts'
import { openDescriptors, processSeconds, residentMegabytes } from '../process-usage.ts'
import { checkCode, Link, plaintextDial } from './links.ts'
import type { BrokerNode, Nodes } from './nodes.ts'
import { BROKER_IDS, PARTITIONS_PER_TOPIC } from './shape.ts'

export interface ClusterFigures {
  /** How often a broker that the drill had not stopped lost its session. */
  readonly expiredBrokers: number
  /** The largest resident size of one broker's process. */
  readonly peakMegabytes: number
  /** Null for Kafka, which has no event loop. */
  readonly longestTurnMs: number | null
  /** The number of warnings and errors in Ottla's logs, by event. */
  readonly warnings: Readonly<Record<string, number>>
}

export interface Usage {
  readonly megabytes: number
  readonly descriptors: number
}

export interface PartitionState {
  readonly leaderId: number
  readonly replicaNodes: readonly number[]
  readonly isrNodes: readonly number[]
}

/** The topics in one request. A request for all of them would itself be a burden on the broker. */
const TOPICS_PER_REQUEST = 25
const WATCH_INTERVAL_MS = 250
const ADMIN_TIMEOUT_MS = 120_000
const PREFERRED_ELECTION = 0
/** Writing this to `/proc/PID/clear_refs` resets the process's peak resident size. */
const RESET_PEAK = '5'

export class Cluster implements AsyncDisposable {
  readonly #nodes: Nodes
  readonly #links: ReadonlyMap<number, Link>
  readonly #running = new Map<number, BrokerNode>()
  readonly #starting = new Set<Promise<unknown>>()
  /** The brokers that must have a session, and whether each had one at the latest check. */
  readonly #healthy = new Map<number, boolean>()
  #isDisposed = false
  #seen = newObservations()

  constructor(nodes: Nodes) {
    this.#nodes = nodes
    const dial = plaintextDial(nodes.ports)
    this.#links = new Map(BROKER_IDS.map((id) => [id, new Link(id, dial)]))
    void this.#watchSessions(BROKER_IDS.map((id) => new Link(id, dial)))
  }

  /** The CPU time of the running brokers. */
  get cpuSeconds(): number {
    return this.#running.values().reduce((sum, { pid }) => sum + processSeconds(pid).own, 0)
  }

  /** What each broker holds now. All must be running. */
  get usage(): Usage[] {
    const pids = BROKER_IDS.map((id) => this.#running.get(id)!.pid)
    return pids.map((pid) => ({ megabytes: residentMegabytes(pid), descriptors: openDescriptors(pid) }))
  }

  /** Throws if a broker has exited by itself. */
  checkRunning(): void {
    for (const [id, node] of this.#running) if (!node.isRunning) throw new Error(`Broker ${id} exited: ${node.output}`)
  }

  async start(id: number): Promise<void> {
    const starting = this.#nodes.start(id).then((node) => this.#running.set(id, node))
    this.#starting.add(starting)
    await starting
  }

  /** From now on, it counts as a lost session if this broker is missing from the metadata. */
  expectSession(id: number): void {
    this.#healthy.set(id, true)
  }

  /** Resolves when the process has exited. */
  async end(id: number, how: 'stop' | 'kill'): Promise<void> {
    const node = this.#running.get(id)!
    await this.#observe(node)
    this.#healthy.delete(id)
    const ending = node[how]()
    this.#running.delete(id)
    await ending
  }

  /** Kafka names a random broker as the controller in Metadata, so this asks for the leader of the quorum. */
  async controllerId(): Promise<number> {
    const request = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
    const { errorCode, topics } = await this.#link().request(DescribeQuorum, request)
    checkCode(errorCode)
    checkCode(topics[0]!.partitions[0]!.errorCode)
    return topics[0]!.partitions[0]!.leaderId
  }

  async createTopics(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += TOPICS_PER_REQUEST) {
      const topics = names.slice(at, at + TOPICS_PER_REQUEST).map((name) => ({
        name,
        numPartitions: PARTITIONS_PER_TOPIC,
        replicationFactor: BROKER_IDS.length,
        assignments: [],
        configs: [],
      }))
      const timeout = { timeoutMs: ADMIN_TIMEOUT_MS }
      const response = await this.#link().request(CreateTopics, { topics, ...timeout }, timeout)
      for (const { errorCode } of response.topics) checkCode(errorCode)
    }
  }

  /** Asks for the preferred leaders of all partitions. The caller checks the outcome in the metadata. */
  async electPreferredLeaders(): Promise<void> {
    const timeout = { timeoutMs: ADMIN_TIMEOUT_MS }
    const request = { electionType: PREFERRED_ELECTION, topicPartitions: null, ...timeout }
    await this.#link().request(ElectLeaders, request, timeout)
  }

  /**
   * Removes the topics from `pending` all of whose partitions meet the condition in the metadata of this broker. It
   * stops after the first request that leaves one.
   */
  async strikeOff(
    pending: Set<string>,
    { brokerId, condition }: { brokerId: number; condition: (partition: PartitionState) => boolean },
  ): Promise<void> {
    while (pending.size > 0) {
      const asked = [...pending.values().take(TOPICS_PER_REQUEST)]
      const request = { topics: asked.map((name) => ({ name })), allowAutoTopicCreation: false }
      for (const { name, errorCode, partitions } of (await this.#link(brokerId).request(Metadata, request)).topics)
        if (errorName(errorCode) === 'NONE' && partitions.every(condition)) pending.delete(name!)
      if (asked.some((name) => pending.has(name))) return
    }
  }

  /** Returns the statistics since the previous call. */
  async takeFigures(): Promise<ClusterFigures> {
    for (const node of this.#running.values()) await this.#observe(node)
    const { absences, ...figures } = this.#seen
    this.#seen = newObservations()
    // Ottla's log also has the losses that were too short for the checks.
    return { ...figures, expiredBrokers: Math.max(absences, figures.warnings['session.ended'] ?? 0) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    await Promise.allSettled(this.#starting)
    await Promise.all(this.#running.values().map((node) => node.kill()))
  }

  #link(id = this.#running.keys().next().value!): Link {
    return this.#links.get(id)!
  }

  async #observe(node: BrokerNode): Promise<void> {
    const seen = this.#seen
    seen.peakMegabytes = Math.max(seen.peakMegabytes, residentMegabytes(node.pid, 'VmHWM'))
    writeFileSync(`/proc/${node.pid}/clear_refs`, RESET_PEAK)
    const report = await node.takeReport?.()
    if (report === undefined) return
    seen.longestTurnMs = Math.max(seen.longestTurnMs ?? 0, report.longestTurnMs)
    for (const event of report.warnings) seen.warnings[event] = (seen.warnings[event] ?? 0) + 1
  }

  /** Asks the broker that has been healthy the longest. Metadata omits the brokers that are fenced. */
  async #watchSessions(links: readonly Link[]): Promise<void> {
    for (; !this.#isDisposed; await systemTimers.sleep(WATCH_INTERVAL_MS)) {
      const expected = [...this.#healthy.keys()]
      const link = links.find(({ brokerId }) => brokerId === expected[0])
      // The request fails if the drill ends this broker meanwhile.
      const response = await link?.request(Metadata, { topics: [] }).catch(() => undefined)
      if (response === undefined) continue
      for (const id of expected.filter((one) => this.#healthy.has(one))) {
        const isListed = response.brokers.some(({ nodeId }) => nodeId === id)
        if (!isListed && this.#healthy.get(id)!) this.#seen.absences++
        this.#healthy.set(id, isListed)
      }
    }
  }
}

function newObservations() {
  return { absences: 0, peakMegabytes: 0, longestTurnMs: null as number | null, warnings: {} as Record<string, number> }
}
