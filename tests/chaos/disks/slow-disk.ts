/**
 * An embedded broker whose fsyncs take seconds, on its whole disk or in one of two log directories. No produce request
 * may be acknowledged before the fsync. Requests that need no fsync, or an fsync only on the other disk, must not wait.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { type BlockingDiskFile, NodeDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import type { BrokerConnection } from '@ottla/client/connection'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { connect, createTopic, fetchOnce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { SteadyLoad } from './steady-load.ts'

const SYNC_MS = 2_000
const HEALTHY_MS = 2_000
const SLOW_MS = 10_000
const TOPIC = 'slow'
/** The partition count exceeds the number of fsyncs that the broker runs concurrently. */
const PARTITIONS = 32
/** The maximum latency of requests that do not wait for the slow disk. It allows for a busy machine. */
const PROMPT_MS_MAX = 1_000

class SlowDisk extends NodeDisk {
  /** Files below this path are slow. If null, no file is slow. */
  slowPath: string | null = null

  override open(path: string, options?: { create?: boolean; readOnly?: boolean }): BlockingDiskFile {
    return new SlowFile(super.open(path, options), this)
  }

  async beforeSync(path: string): Promise<void> {
    if (this.slowPath !== null && path.startsWith(this.slowPath)) await delay(SYNC_MS)
  }
}

class SlowFile implements BlockingDiskFile {
  readonly path: string
  readonly #file: BlockingDiskFile
  readonly #disk: SlowDisk

  constructor(file: BlockingDiskFile, disk: SlowDisk) {
    this.#file = file
    this.#disk = disk
    this.path = file.path
  }

  async sync(): Promise<void> {
    await this.#disk.beforeSync(this.path)
    await this.#file.sync()
  }

  size = (): number => this.#file.size()
  write = (bytes: Uint8Array, position: number): void => this.#file.write(bytes, position)
  readSync = (into: Uint8Array, position: number): number => this.#file.readSync(into, position)
  read = (into: Uint8Array, position: number): Promise<number> => this.#file.read(into, position)
  syncNow = (): void => this.#file.syncNow()
  truncate = (size: number): void => this.#file.truncate(size)
  close = (): void => this.#file.close()
}

/** Checks that produce requests wait for their fsyncs, while metadata requests and reads do not. */
export async function slowDisk(_steps: Step[]): Promise<string> {
  using directory = new TempDirectory('slow-disk')
  return await withBroker([directory.of('data')], async ({ disk, broker, connection }) => {
    await using load = await SteadyLoad.start(broker, { topic: TOPIC, partition: 0 })
    await delay(HEALTHY_MS)
    const before = load.endPhase()
    disk.slowPath = directory.path
    const latencyMs = await maxLatencyMs(connection, SLOW_MS)
    const during = load.endPhase()
    disk.slowPath = null
    const backMs = await load.untilAcknowledged(2 * SYNC_MS + PROMPT_MS_MAX)
    await load.stop()
    assert(during.slowestMs >= SYNC_MS, 'No producer is acknowledged before the fsync')
    assert.deepEqual(
      [during.rejected.size, during.acknowledged > 0],
      [0, true],
      'Produce requests are delayed but do not fail',
    )
    assert(
      latencyMs < PROMPT_MS_MAX,
      `Metadata requests and fetches must not wait for the slow disk, but took ${latencyMs} ms`,
    )
    const storedCount = await load.checkStored(connection)
    const summary = `before: ${before.text}; syncs of ${SYNC_MS} ms for ${SLOW_MS / 1000} s: ${during.text}`
    return `${summary}; metadata and reads meanwhile within ${latencyMs.toFixed(0)} ms; back after ${(backMs / 1000).toFixed(1)} s; all ${storedCount} there`
  })
}

/** Checks that a slow directory does not delay produce requests for partitions in the fast directory. */
export async function slowDirectory(_steps: Step[]): Promise<string> {
  using quick = new TempDirectory('quick')
  using slow = new TempDirectory('slow')
  return await withBroker([quick.of('data'), slow.of('data')], async ({ disk, broker, connection }) => {
    await using loads = new AsyncDisposableStack()
    const [quickLoads, slowLoads]: [SteadyLoad[], SteadyLoad[]] = [[], []]
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const load = loads.use(await SteadyLoad.start(broker, { topic: TOPIC, partition }))
      const isQuick = disk.exists(quick.of('data', `${TOPIC}-${partition}`))
      if (!isQuick) slowLoads.push(load)
      else if (quickLoads.length === 0) quickLoads.push(load)
      else await load.stop()
    }
    const [quickLoad] = quickLoads
    assert(quickLoad !== undefined && slowLoads.length > 0, 'Every log directory is assigned a partition')
    await delay(HEALTHY_MS)
    for (const load of [quickLoad, slowLoads[0]!]) load.endPhase()
    disk.slowPath = slow.path
    await delay(SLOW_MS)
    const during = quickLoad.endPhase()
    const slowDuring = slowLoads[0]!.endPhase()
    disk.slowPath = null
    for (const load of [quickLoad, ...slowLoads]) await load.stop()
    for (const load of [quickLoad, ...slowLoads]) await load.checkStored(connection)
    const summary = `${slowLoads.length} partitions with syncs of ${SYNC_MS} ms, one of them: ${slowDuring.text}; in the other directory: ${during.text}`
    assertAtLeast(SLOW_MS / PROMPT_MS_MAX, { 'acknowledgements in the other directory': during.acknowledged })
    assert(slowDuring.slowestMs >= SYNC_MS, `The slow directory is slow; ${summary}`)
    assert(during.slowestMs < PROMPT_MS_MAX, `The other directory is not blocked; ${summary}`)
    return summary
  })
}

interface Slowed {
  readonly disk: SlowDisk
  readonly broker: { readonly host: string; readonly port: number }
  readonly connection: BrokerConnection
}

async function withBroker(directories: readonly string[], act: (slowed: Slowed) => Promise<string>): Promise<string> {
  const disk = new SlowDisk()
  await using broker = await Broker.start({ port: 0, dataDirectory: directories.join(','), ports: { disk } })
  const address = { host: '127.0.0.1', port: broker.port }
  await using connection = await connect(address)
  await createTopic(connection, { name: TOPIC, partitions: PARTITIONS })
  return await act({ disk, broker: address, connection })
}

/** Alternates metadata requests and reads of durable data for the given time. Returns the highest latency in ms. */
async function maxLatencyMs(connection: BrokerConnection, forMs: number): Promise<number> {
  const endMs = systemClock.monotonicMs() + forMs
  let slowestMs = 0
  for (let startMs = systemClock.monotonicMs(); startMs < endMs; startMs = systemClock.monotonicMs()) {
    await connection.request(Metadata, { topics: [{ name: TOPIC }] })
    const { error } = await fetchOnce(connection, { topic: TOPIC, offset: 0 })
    assert.equal(error, 'NONE')
    slowestMs = Math.max(slowestMs, systemClock.monotonicMs() - startMs)
    await delay(100)
  }
  return slowestMs
}
