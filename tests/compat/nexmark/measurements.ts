/**
 * The two measurements: a query, and the recovery of state. Each uses a new application id, and deletes its topics
 * afterwards.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import type { Kafka } from '@ottla/client/kafka'
import type { ProducerRecord } from '@ottla/client/producer'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Command } from '../foreign/toolchains.ts'
import { CLOSING_ID } from './events.ts'
import { Instance, type Usage } from './instance.ts'
import { type QueryName, TABLE_QUERIES } from './queries.ts'

const BATCH_RECORDS = 10_000
const DIGEST_MODULUS = 2 ** 48
const STATE_COMMIT_MS = 100
const ROLE_POLL_MS = 200
/** This delay exceeds the session timeout, so that the group no longer waits for a killed instance. */
const EXPIRY_MS = 7_000

export interface Setting {
  readonly kafka: Kafka
  /** Includes the address of the broker. */
  readonly command: Command
}

export interface Measured extends Usage {
  readonly wallSeconds: number
}

export async function createTopicWith(
  kafka: Kafka,
  { name, count, records }: { name: string; count: number; records: Iterable<ProducerRecord> },
): Promise<void> {
  const admin = await kafka.admin()
  const [created] = await admin.createTopics([{ name, partitions: 1 }])
  if (created!.error !== null) throw created!.error
  await using producer = await kafka.producer()
  const iterator = Iterator.from(records)
  let sending: Promise<unknown> = Promise.resolve()
  for (let sent = 0; sent < count; sent += BATCH_RECORDS) {
    const batch = Array.from({ length: Math.min(BATCH_RECORDS, count - sent) }, () => iterator.next().value!)
    await sending
    sending = producer.sendBatch(name, batch)
  }
  await sending
}

/** The instance may have run other applications before. The CPU time includes this one's start, but not its stop. */
export async function measureQuery(
  setting: Setting,
  { instance, query, input, commitMs }: { instance: Instance; query: QueryName; input: string; commitMs: number },
): Promise<Measured & { digest: string }> {
  await using application = await Application.create(setting, query)
  const elapsed = stopwatch(instance)
  application.start(instance, { input, commitMs })
  const digest = await instance.during(application.digest(TABLE_QUERIES.includes(query)))
  const measured = elapsed()
  await instance.stop()
  return { ...measured, digest }
}

function stopwatch(instance: Instance): () => Measured {
  const [startedMs, before] = [performance.now(), instance.usage]
  return () => {
    const { cpuSeconds, compilerSeconds, peakBytes } = instance.usage
    return {
      cpuSeconds: cpuSeconds - before.cpuSeconds,
      compilerSeconds: compilerSeconds === null ? null : compilerSeconds - (before.compilerSeconds ?? 0),
      peakBytes,
      wallSeconds: (performance.now() - startedMs) / 1000,
    }
  }
}

/** The CPU time of a takeover is measured on the standby, starting at the kill. */
export async function measureRecovery(
  setting: Setting,
  keyCount: number,
): Promise<{ restore: Measured; takeover: Measured }> {
  await using application = await Application.create(setting, 'state')
  const input = `${application.id}-rows`
  await createTopicWith(setting.kafka, { name: input, count: keyCount, records: rows(keyCount) })
  const start = (): Instance => {
    const instance = new Instance(setting.command)
    application.start(instance, { input, commitMs: STATE_COMMIT_MS })
    return instance
  }
  const probe = (index: number): Promise<void> => application.probe(input, index)
  {
    await using loader = start()
    await loader.during(probe(0))
  }
  await sleep(EXPIRY_MS)

  await using first = start()
  const sinceStart = stopwatch(first)
  await first.during(probe(1))
  const restore = sinceStart()

  await using second = start()
  while ([first.role, second.role].sort().join() !== 'active,standby')
    await first.during(second.during(sleep(ROLE_POLL_MS)))
  const [active, standby] = first.role === 'active' ? [first, second] : [second, first]
  const sinceKill = stopwatch(standby)
  await active[Symbol.asyncDispose]()
  await standby.during(probe(2))
  return { restore, takeover: sinceKill() }
}

class Application implements AsyncDisposable {
  readonly id: string
  readonly #setting: Setting
  readonly #query: string
  readonly #results: string
  readonly #directory = new TempDirectory('nexmark-state')

  static async create(setting: Setting, query: QueryName | 'state'): Promise<Application> {
    const application = new Application(setting, query)
    await createTopicWith(setting.kafka, { name: application.#results, count: 0, records: [] })
    return application
  }

  private constructor(setting: Setting, query: string) {
    this.id = `${query}-${randomUUID().slice(0, 8)}`
    this.#setting = setting
    this.#query = query
    this.#results = `${this.id}-results`
  }

  /** Starts it with an empty state directory. */
  start(instance: Instance, { input, commitMs }: { input: string; commitMs: number }): void {
    instance.start([this.#query, this.id, input, this.#directory.of(randomUUID()), String(commitMs)])
  }

  /**
   * Reads the committed results up to the first result for a closing event. The digest does not depend on the order of
   * the results.
   */
  async digest(isTable: boolean): Promise<string> {
    const closingKey = new RegExp(`^${CLOSING_ID}(/|$)`)
    const latest = new Map<string, number>()
    let [count, sum] = [0, 0]
    const add = (checksum: number): void => {
      count++
      sum = (sum + checksum) % DIGEST_MODULUS
    }
    await using reader = await this.#reader()
    for await (const batch of reader.batches()) {
      for (const record of batch.records()) {
        const key = record.key!.toString('latin1')
        if (closingKey.test(key)) {
          for (const checksum of latest.values()) add(checksum)
          return `${count} results, ${sum.toString(16).padStart(12, '0')}`
        }
        const checksum = record.value === null ? null : crc32(record.value, crc32(record.key!))
        if (checksum === null) latest.delete(key)
        else if (isTable) latest.set(key, checksum)
        else add(checksum)
      }
    }
    throw new Error('The reader of the results was closed')
  }

  /**
   * Queries a key's state by appending a question mark to it, and waits for the committed result, which must contain
   * the stored value.
   */
  async probe(input: string, index: number): Promise<void> {
    const { key, value } = row(index)
    await using producer = await this.#setting.kafka.producer()
    await producer.send(input, { key, value: '?' })
    await using reader = await this.#reader()
    for await (const record of reader.records()) {
      if (String(record.key) !== key) continue
      if (String(record.value) === `${value}?`) return
      throw new Error(`The row "${key}" is "${record.value}", and should be "${value}?"`)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#directory[Symbol.dispose]()
    const admin = await this.#setting.kafka.admin()
    const names = (await admin.listTopics()).map(({ name }) => name)
    await admin.deleteTopics(names.filter((name) => name.startsWith(this.id)))
  }

  #reader(): ReturnType<Kafka['reader']> {
    const assignments = [{ topic: this.#results, partition: 0, from: 'beginning' }] as const
    return this.#setting.kafka.reader({ assignments, isolation: 'read_committed' })
  }
}

function* rows(count: number): Generator<ProducerRecord> {
  for (let index = 0; index < count; index++) yield row(index)
}

/** Keys have 16 bytes and are unordered. Values have 100 bytes. */
function row(index: number): { key: string; value: string } {
  const key = crc32(String(index)).toString(16).padStart(8, '0') + index.toString(16).padStart(8, '0')
  return { key, value: key.padEnd(100, key) }
}
