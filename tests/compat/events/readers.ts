/** The consumers and copiers of one trial, and the idempotent producer that feeds their common source topic. */
import { randomUUID } from 'node:crypto'
import { type Client, openClient } from '@ottla/client'
import { adminRequest, electLeaders, groupPositions } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { TestedClient } from './clients.ts'
import { type Cluster, PARTITIONS } from './cluster.ts'
import type { SourceRecord } from './progress.ts'
import { Reader } from './reader.ts'
import { topicFor } from './topics.ts'
import type { Result } from './verdict.ts'

/** The brokers that coordinate all groups, and all transactions, when the event begins. */
export interface Coordinators {
  readonly group: number
  readonly transaction: number
}

const KEY_TYPES = { group: 0, transaction: 1 }
/** A failed commit is only made up for by a later record, so the source keeps growing while the readers catch up. */
const CATCH_UP_INTERVAL_MS = 3_000
/** The load pauses while a reader is this many records behind, so that a slow machine builds up no backlog. */
const LAG_MAX = 8

export class Readers implements AsyncDisposable {
  readonly #cluster: Cluster
  readonly #clients: readonly TestedClient[]
  readonly #metadataAgeMs: number | undefined
  readonly #source = topicFor('source')
  readonly #targets: ReadonlyMap<TestedClient, string>
  readonly #readers = new Map<TestedClient, Reader>()
  readonly #records: SourceRecord[] = []
  readonly #sends: Promise<unknown>[] = []
  readonly #stack = new AsyncDisposableStack()
  #producer: Producer | null = null

  constructor(
    cluster: Cluster,
    { clients, metadataAgeMs }: { clients: readonly TestedClient[]; metadataAgeMs: number | undefined },
  ) {
    this.#cluster = cluster
    this.#clients = clients
    this.#metadataAgeMs = metadataAgeMs
    this.#targets = new Map(clients.filter(({ mode }) => mode === 'copier').map((one) => [one, topicFor(one.name)]))
  }

  get topics(): string[] {
    return this.#clients.length === 0 ? [] : [this.#source, ...this.#targets.values()]
  }

  /** Needs the topics. Resolves when each reader has committed. */
  async start(coordinators: Coordinators): Promise<void> {
    if (this.#clients.length === 0) return
    const { bootstrap, client } = this.#cluster
    const metadataAgeMs = this.#metadataAgeMs
    const own = this.#stack.use(
      await openClient({ bootstrap, ...(metadataAgeMs ? { metadataAgeMsMax: metadataAgeMs } : {}) }),
    )
    this.#producer = this.#stack.use(new Producer(own))
    for (const tested of this.#clients) {
      const target = this.#targets.get(tested)
      const group = await idOn(client, { coordinators, kind: 'group' })
      const copy =
        target === undefined
          ? undefined
          : { target, transactionalId: await idOn(client, { coordinators, kind: 'transaction' }) }
      const reader = new Reader(await tested.program(), { bootstrap, source: this.#source, group, metadataAgeMs, copy })
      this.#readers.set(tested, this.#stack.use(reader))
    }
    await this.#catchUp()
  }

  /** Appends one record to the source, unless a reader lags. */
  feed(): void {
    const lags = ({ isRunning, progress }: Reader) => isRunning && this.#sends.length - progress.lastKey > LAG_MAX
    if (!this.#readers.values().some(lags)) this.#append()
  }

  #append(): void {
    if (this.#producer === null) return
    const key = this.#sends.length
    const send = this.#producer
      .send(this.#source, { key: `${key}`, value: 'v' })
      .then(({ partition, offset }) => this.#records.push({ key, partition, offset }))
    // The next wait for the sends throws the error.
    send.catch(() => {})
    this.#sends.push(send)
  }

  /** Checks that each reader still works, and ends it and its open transaction. */
  async finish(): Promise<void> {
    await this.#catchUp()
    await this[Symbol.asyncDispose]()
    const ids = [...this.#readers.values()].flatMap(({ options }) => options.copy?.transactionalId ?? [])
    const fence = async (transactionalId: string): Promise<void> => {
      await using successor = new Producer(this.#cluster.client, { transactionalId })
      await successor.transaction(() => {})
    }
    await Promise.all(ids.map(fence))
  }

  /** `keysIn` returns the committed keys of a topic. */
  async resultOf(tested: TestedClient, keysIn: (topic: string) => number[]): Promise<Result> {
    const { progress, options } = this.#readers.get(tested)!
    const positions = await groupPositions(this.#cluster.client, options.group, {})
    const copies = options.copy && keysIn(options.copy.target)
    return { outcome: progress.outcome({ source: this.#records, positions, copies }), errors: progress.errors }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync()
  }

  async #catchUp(): Promise<void> {
    for (let count = 0; count < PARTITIONS; count++) this.#append()
    await Promise.all(this.#sends)
    const records = [...this.#records]
    using _load = setInterval(() => this.#append(), CATCH_UP_INTERVAL_MS)
    await Promise.all(this.#readers.values().map((reader) => reader.catchUp(records, () => this.#records)))
  }
}

/** Finds a new group ID or transactional ID that has the wanted coordinator. */
function idOn(
  client: Client,
  { coordinators, kind }: { coordinators: Coordinators; kind: keyof Coordinators },
): Promise<string> {
  const nodeId = coordinators[kind]
  const find = async () => {
    const request = { keyType: KEY_TYPES[kind], coordinatorKeys: Array.from({ length: 20 }, () => randomUUID()) }
    const response = await adminRequest(client, { api: FindCoordinator, request, reads: true, nodeId }, {})
    const match = response.coordinators.find((one) => one.errorCode === 0 && one.nodeId === nodeId)
    if (match !== undefined) return { found: match.key }
    // A broker that has been restarted leads nothing.
    await electLeaders(client, 'preferred')
    return false
  }
  return waitUntil<string>(`broker ${nodeId} to coordinate a ${kind}`, find, { intervalMs: 200 })
}
