/**
 * Brokers on small disks, each at its own loopback address, with etcd and a real Prometheus that evaluates the shipped
 * rules.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { issued } from '@ottla/base/testing/certificates.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { reservePort } from '../../support/ports.ts'
import { OTTLA, REPOSITORY, run } from '../../support/processes.ts'
import { SmallDisk } from '../../support/small-disk.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

export const DISK_BYTES = 512 * 1024 * 1024
export const IDS = [1, 2, 3, 4]
const SETTINGS = [
  'min.insync.replicas=2',
  'offsets.topic.num.partitions=4',
  'transaction.state.log.num.partitions=2',
  'group.initial.rebalance.delay.ms=0',
  'log.cleaner.backoff.ms=2000',
  'log.disk.reserve.bytes=8388608',
  'inter.broker.listener.name=PLAINTEXT',
  'ssl.keystore.type=PEM',
]

interface Machine {
  readonly disk: SmallDisk
  readonly plain: string
  readonly tls: string
  readonly http: string
  /** The current process is the last. */
  readonly processes: BrokerProcess[]
}

/**
 * Shortens N minutes to 12 + 4 N seconds. That keeps the order of the durations, and leaves a broker the time to
 * restart.
 */
function shortened(rules: string): string {
  return rules.replaceAll(/(?<=for: |\[)(\d+)m\b/g, (_, minutes) => `${12 + 4 * Number(minutes)}s`)
}

export class WatchedCluster {
  readonly etcd: EtcdMember
  readonly #stack: AsyncDisposableStack
  readonly #files: TempDirectory
  readonly #ca = issued('ca', { ca: true, days: 3650 })
  readonly #machines = new Map<number, Machine>()
  #prometheus = ''

  /** Prepares four machines, and starts no broker. */
  static async open(stack: AsyncDisposableStack): Promise<WatchedCluster> {
    const cluster = new WatchedCluster(stack, stack.use(await EtcdMember.start()))
    for (const id of IDS) {
      const disk = await SmallDisk.mount(DISK_BYTES)
      assert.ok(disk instanceof SmallDisk, JSON.stringify(disk))
      const at = async (): Promise<string> => `127.0.0.${id}:${await reservePort()}`
      cluster.#machines.set(id, {
        disk: stack.use(disk),
        plain: await at(),
        tls: await at(),
        http: await at(),
        processes: [],
      })
      cluster.certify(id, 365)
    }
    return cluster
  }

  private constructor(stack: AsyncDisposableStack, etcd: EtcdMember) {
    this.etcd = etcd
    this.#stack = stack
    this.#files = stack.use(new TempDirectory('alerts'))
    writeFileSync(this.#files.of('ca.pem'), this.#ca.chain)
    const client = `security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=${this.#files.of('ca.pem')}\n`
    writeFileSync(this.#files.of('client'), `${client}ssl.endpoint.identification.algorithm=\n`)
  }

  get bootstrap(): string {
    return IDS.map((id) => this.#machines.get(id)!.plain).join()
  }

  broker(id: number): BrokerProcess {
    return this.#machines.get(id)!.processes.at(-1)!
  }

  disk(id: number): string {
    return this.#machines.get(id)!.disk.path
  }

  /** Replaces the certificate of the broker's listener for clients. */
  certify(id: number, days: number): void {
    const { key, chain } = issued(`broker-${id}`, { issuer: this.#ca, days })
    writeFileSync(this.#files.of(`${id}.pem`), key + chain)
  }

  /** Resolves when the broker is ready. */
  async start(id: number): Promise<void> {
    const { disk, plain, tls, http, processes } = this.#machines.get(id)!
    const own = [
      `node.id=${id}`,
      `listeners=PLAINTEXT://${plain},SSL://${tls}`,
      `ssl.keystore.location=${this.#files.of(`${id}.pem`)}`,
    ]
    const settings = [...SETTINGS, ...own, `metadata.store=etcd://${this.etcd.address}/ottla`]
    const args = ['--http', http, '--log-format', 'json', ...settings.flatMap((one) => ['--set', one])]
    processes.push(this.#stack.use(BrokerProcess.launch({ dataDir: `${disk.path}/data`, listen: null, args })))
    await this.broker(id).ready()
  }

  async untilInSync(id: number): Promise<void> {
    const url = `http://${this.#machines.get(id)!.http}/in-sync`
    await waitUntil(`broker ${id} to be in sync`, async () => (await fetch(url)).ok, { intervalMs: 500 })
  }

  async startPrometheus(): Promise<void> {
    const [rules, config] = [this.#files.of('alerts.yml'), this.#files.of('prometheus.yml')]
    writeFileSync(rules, shortened(readFileSync(`${REPOSITORY}deploy/monitoring/alerts.yml`, 'utf8')))
    const job = { job_name: 'ottla', static_configs: [{ targets: IDS.map((id) => this.#machines.get(id)!.http) }] }
    const global = { scrape_interval: '4s', scrape_timeout: '4s', evaluation_interval: '2s' }
    writeFileSync(config, JSON.stringify({ global, rule_files: [rules], scrape_configs: [job] }))
    this.#prometheus = `127.0.0.1:${await reservePort()}`
    const flags = [
      `--config.file=${config}`,
      `--storage.tsdb.path=${this.#files.of('tsdb')}`,
      `--web.listen-address=${this.#prometheus}`,
    ]
    const child = this.#stack.use(new Child(['prometheus', ...flags]))
    await child.until('the first scrapes', async () => (await this.query('up').catch(() => [])).length === IDS.length)
  }

  /** Returns the labels of the series. */
  async query(expression: string): Promise<Record<string, string>[]> {
    const response = await fetch(
      `http://${this.#prometheus}/api/v1/query?${new URLSearchParams({ query: expression })}`,
    )
    const { data } = (await response.json()) as { data: { result: { metric: Record<string, string> }[] } }
    return data.result.map(({ metric }) => metric)
  }

  /** Returns the id of the broker that reports the series. */
  async reporterOf(expression: string): Promise<number> {
    return Number(/^127\.0\.0\.(\d)/.exec((await this.query(expression))[0]!.instance!)![1])
  }

  /** Returns the names of the alerts that are firing, or that have fired in the last seconds. */
  async fired(seconds?: number): Promise<string[]> {
    const firing = 'ALERTS{alertstate="firing"}'
    const series = await this.query(
      seconds === undefined ? firing : `last_over_time(${firing}[${Math.ceil(seconds)}s])`,
    )
    return [...new Set(series.map(({ alertname }) => alertname!))].sort()
  }

  /** Runs a command through the TLS listeners, and returns all that it prints. */
  async ottla(...words: string[]): Promise<string> {
    const bootstrap = IDS.map((id) => this.#machines.get(id)!.tls).join()
    const { output, errors } = await run(OTTLA, [
      ...words,
      '-b',
      bootstrap,
      '--command-config',
      this.#files.of('client'),
    ])
    return output + errors
  }

  /** Returns what all processes of all brokers have logged. */
  logLines(): {
    readonly id: number
    readonly level: string
    readonly event: string
    readonly message: string
    readonly line: string
  }[] {
    return IDS.flatMap((id) =>
      this.#machines
        .get(id)!
        .processes.flatMap(({ logLines }) => logLines.filter((line) => line.startsWith('{')))
        .map((line) => ({ ...JSON.parse(line), id, line })),
    )
  }
}
