/**
 * Runs several brokers of Apache Kafka, as broker-cluster.ts does for Ottla. Owns their data directories and ports,
 * which outlive the processes.
 */
import { mkdirSync } from 'node:fs'
import { ApacheKafka, type ApacheKafkaOptions, reserveKafkaPorts, TOOL_JVM } from './apache-kafka.ts'
import { TempDirectory } from './temp-directory.ts'

export type Settings = Readonly<Record<string, string>>

export interface KafkaClusterOptions extends Pick<ApacheKafkaOptions, 'moreListener' | 'environment'> {
  readonly brokers: number
  /**
   * Whether every broker is also a controller. Default: only the first is, so no leader is elected while it is down.
   */
  readonly hasQuorum?: boolean
  /** Additional settings, for each startup of a broker. */
  readonly settings?: (id: number, dataDirectory: string) => Settings
}

type Ports = Awaited<ReturnType<typeof reserveKafkaPorts>>

const JVM = [...TOOL_JVM, '-Xmx512M']

export class KafkaCluster implements AsyncDisposable {
  readonly ids: readonly number[]
  readonly #options: KafkaClusterOptions
  readonly #ports: readonly Ports[]
  readonly #directory = new TempDirectory('kafka-cluster')
  readonly #brokers = new Map<number, ApacheKafka>()

  /** Starts the brokers concurrently, with ids from 1. Resolves when all of them are ready. */
  static async start(options: KafkaClusterOptions): Promise<KafkaCluster> {
    const cluster = new KafkaCluster(options, await Array.fromAsync({ length: options.brokers }, reserveKafkaPorts))
    const startups = await Promise.allSettled(cluster.ids.map((id) => cluster.restart(id)))
    const failure = startups.find((startup) => startup.status === 'rejected')
    if (failure === undefined) return cluster
    await cluster[Symbol.asyncDispose]()
    throw failure.reason
  }

  private constructor(options: KafkaClusterOptions, ports: readonly Ports[]) {
    this.ids = ports.map((_, index) => index + 1)
    this.#options = options
    this.#ports = ports
  }

  get bootstrap(): string {
    return this.ids.map((id) => this.broker(id).bootstrap).join()
  }

  /** The addresses of `moreListener`. */
  get moreBootstrap(): string {
    return this.#ports.map(({ morePort }) => `127.0.0.1:${morePort}`).join()
  }

  broker(id: number): ApacheKafka {
    return this.#brokers.get(id)!
  }

  dataDirectory(id: number): string {
    return this.#directory.of(`${id}`, 'data')
  }

  /** Starts a broker that has stopped, with its data and on its ports. Resolves when it is ready. */
  async restart(id: number): Promise<void> {
    const { brokers: _, hasQuorum = false, settings, ...others } = this.#options
    const controllers = this.#ports.map(({ controllerPort }, index) => ({ id: index + 1, port: controllerPort }))
    const voters = controllers.slice(0, hasQuorum ? undefined : 1).map((one) => `${one.id}@127.0.0.1:${one.port}`)
    const directory = this.#directory.of(`${id}`)
    mkdirSync(directory, { recursive: true })
    const broker = await ApacheKafka.start({
      ...others,
      directory,
      jvm: JVM,
      ports: this.#ports[id - 1],
      controller: id <= voters.length ? undefined : controllers[0],
      settings: {
        'node.id': `${id}`,
        'controller.quorum.voters': voters.join(),
        ...settings?.(id, this.dataDirectory(id)),
      },
    })
    this.#brokers.set(id, broker)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#brokers.values().map((broker) => broker.kill()))
    this.#directory[Symbol.dispose]()
  }
}
