/** Runs several broker processes on etcd. Owns their data directories, which outlive the processes. */
import { assert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { imageOf, type MetadataImage, type MetadataStore } from '@ottla/metadata'
import { BrokerProcess } from './broker-process.ts'
import { EtcdMember } from './etcd-process.ts'
import { openStore } from './etcd-store.ts'
import { OTTLA } from './processes.ts'
import { TempDirectory } from './temp-directory.ts'
import { type CheckResult, waitUntil } from './wait-until.ts'

const PREFIX = '/cluster'

interface Member {
  readonly directory: TempDirectory
  process: BrokerProcess
  /** The log lines of the broker's previous processes. */
  readonly earlierLines: readonly string[]
}

export interface ClusterOptions {
  /** The value of each broker's `metadata.store`. Default: the cluster starts its own etcd. */
  readonly store?: (id: number) => string
  readonly brokers: number
  /** The address of each broker. Default: a free port of 127.0.0.1. Null uses the listeners in the settings. */
  readonly listen?: (id: number) => string | null
  /** A prefix for each broker's command line. */
  readonly wrapper?: (id: number) => readonly string[]
  /** Additional settings for each broker, as `name=value`. */
  readonly settings?: readonly string[]
  /** Additional arguments for every broker startup. */
  readonly args?: (id: number) => readonly string[]
  /** The `ottla` command of the version to run. Default: this version. */
  readonly ottla?: string
}

export class BrokerCluster implements AsyncDisposable {
  readonly #options: ClusterOptions
  /** The cluster's own etcd, or null if the `store` option supplies an external one. */
  readonly #etcd: EtcdMember | null
  readonly #members = new Map<number, Member>()

  /** Starts the brokers concurrently, with ids from 1. Resolves when all of them are ready. */
  static async start(options: ClusterOptions): Promise<BrokerCluster> {
    const { brokers, ottla = OTTLA } = options
    const cluster = new BrokerCluster(options, options.store === undefined ? await EtcdMember.start() : null)
    try {
      await Promise.all(Array.from({ length: brokers }, (_, i) => cluster.#launch(i + 1, ottla).ready()))
      return cluster
    } catch (error) {
      await cluster[Symbol.asyncDispose]()
      throw error
    }
  }

  private constructor(options: ClusterOptions, etcd: EtcdMember | null) {
    this.#options = options
    this.#etcd = etcd
  }

  get bootstrap(): string {
    return Array.from(this.#members.values(), ({ process }) => process.bootstrap).join(',')
  }

  get ids(): readonly number[] {
    return [...this.#members.keys()]
  }

  broker(id: number): BrokerProcess {
    const member = this.#members.get(id)
    assert(member !== undefined, `Broker ${id} must exist`)
    return member.process
  }

  dataDirectory(id: number): string {
    return this.#members.get(id)!.directory.path
  }

  /**
   * Restarts a broker with its existing data, optionally as another version. Resolves when the broker is ready. Without
   * `listen` it gets a new port, which idle clients do not discover.
   */
  async restart(id: number, { ottla = OTTLA }: { ottla?: string } = {}): Promise<void> {
    await this.#launch(id, ottla).ready()
  }

  /** Like `restart`, but does not wait until the broker is ready, and so sets no time limit for that. */
  relaunch(id: number): BrokerProcess {
    return this.#launch(id, OTTLA)
  }

  /** Like `restart`, but with an empty disk. */
  async restartEmptied(id: number): Promise<void> {
    const member = this.#members.get(id)!
    member.directory[Symbol.dispose]()
    this.#members.set(id, { ...member, directory: new TempDirectory(`broker-${id}`) })
    await this.restart(id)
  }

  /** Starts another broker. Resolves when it is ready. */
  async add(id: number): Promise<void> {
    assert(!this.#members.has(id), `Broker ${id} must not exist yet`)
    await this.#launch(id, OTTLA).ready()
  }

  /** The metadata in the cluster's own etcd. */
  async image(): Promise<MetadataImage> {
    await using store = await this.openStore()
    return imageOf(await store.read(''))
  }

  /** Waits for a controller, because on a busy machine one may just have lost its session. */
  controllerId(): Promise<number> {
    return waitUntil('a controller', async () => {
      const { controllerId } = await this.image()
      return controllerId >= 0 && { found: controllerId }
    })
  }

  /** Connects to the cluster's own etcd. The caller disposes the store. */
  openStore(): Promise<MetadataStore> {
    assert(this.#etcd !== null, 'The cluster has an etcd of its own')
    return openStore({ addresses: [this.#etcd.address], prefix: PREFIX })
  }

  /** The logs of the brokers, for error messages. */
  get logs(): string {
    return Array.from(this.#members, ([id, { earlierLines, process }]) =>
      [...earlierLines, ...process.logLines].map((line) => `${id}: ${line}`).join('\n'),
    ).join('\n')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(Array.from(this.#members.values(), ({ process }) => process.kill()))
    for (const { directory } of this.#members.values()) directory[Symbol.dispose]()
    await this.#etcd?.[Symbol.asyncDispose]()
  }

  #launch(id: number, ottla: string): BrokerProcess {
    const before = this.#members.get(id)
    const directory = before?.directory ?? new TempDirectory(`broker-${id}`)
    const earlierLines = before === undefined ? [] : [...before.earlierLines, ...before.process.logLines]
    const { store, settings = [], args = () => [], listen, wrapper } = this.#options
    const argv = [
      `node.id=${id}`,
      `metadata.store=${store?.(id) ?? `etcd://${this.#etcd!.address}${PREFIX}`}`,
      ...settings,
    ]
    const process = BrokerProcess.launch({
      ottla,
      dataDir: directory.path,
      args: [...argv.flatMap((one) => ['--set', one]), ...args(id)],
      ...(listen === undefined ? {} : { listen: listen(id) }),
      ...(wrapper === undefined ? {} : { wrapper: wrapper(id) }),
    })
    this.#members.set(id, { directory, process, earlierLines })
    return process
  }
}

export interface PartitionState {
  readonly leader: number
  readonly isr: readonly number[]
  readonly leaderEpoch: number
}

/** The state of partition 0. */
export async function stateOf(client: Client, topic: string): Promise<PartitionState> {
  return (await statesOf(client, topic))[0]!
}

/** Resolves with the state of partition 0 once every partition has this ISR. */
export async function untilIsr(
  client: Client,
  topic: string,
  wanted: readonly number[],
  waitMs?: number,
): Promise<PartitionState> {
  const check = async (): Promise<CheckResult<PartitionState>> => {
    const states = await statesOf(client, topic)
    return states.every(({ isr }) => `${isr}` === `${wanted}`)
      ? { found: states[0]! }
      : { missing: JSON.stringify(states) }
  }
  return await waitUntil(`the ISR of ${topic} to be ${wanted}`, check, { timeoutMs: waitMs })
}

async function statesOf(client: Client, topic: string): Promise<PartitionState[]> {
  const [described] = await describeTopics(client, [topic])
  return described!.partitions.map(({ leader, isr, leaderEpoch }) => ({ leader, isr: isr.toSorted(), leaderEpoch }))
}
