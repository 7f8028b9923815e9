/**
 * A process with share consumers, each with its own client and network. They accept, release and reject records, hang
 * past the lock duration, leave and rejoin, and lose their connections. Every step is logged to standard output before
 * it takes effect, so that a kill loses no entry. After a line on standard input, the consumers accept every record.
 */
import { type Random, seededRandom } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { ShareConsumer, type ShareRecord } from '@ottla/client/consumer'
import { UnsteadyNetwork } from '../../chaos/faults/unsteady-network.ts'
import type { ConsumerProcessOptions, Decision, QueueEvent } from './queue-events.ts'

const RECORDS_MAX = 10
const WORK_MS_MAX = 40
const LIFETIME_MS_MAX = 30_000
const COMMIT_MS = 250
const REST_MS = 200
const DROP_ONE_IN = 300
const HANGS_ONE_IN = 300
/** How long a consumer hangs, as a multiple of the lock duration. */
const HANGS_FOR = 1.5
/**
 * A commit that takes longer than this fraction of the lock duration may lose locks. The client renews locks after a
 * third of the lock duration.
 */
const LATE_AFTER = 1 / 3
/** A record that arrives within this time was already buffered, so its lock started earlier. */
const AT_ONCE_MS = 5
/** The maximum transit time of a response. The broker starts the lock before it sends the response. */
const REPLY_MS_MAX = 1_500

const options = JSON.parse(process.argv[2]!) as ConsumerProcessOptions
let isCalm = false
let deliveries = 0
process.stdin.once('data', () => {
  isCalm = true
})
process.stdin.once('end', () => process.exit(0))

function emit(event: QueueEvent): void {
  process.stdout.write(`${JSON.stringify(event)}\n`)
}

function emitDisconnect(name: string): void {
  const atMs = systemClock.wallMs()
  emit({ cut: name, sinceMs: atMs, atMs })
}

class ReportingNetwork extends UnsteadyNetwork {
  readonly #name: string

  constructor(name: string, random: Random) {
    super(random)
    this.#name = name
  }

  override dropAt(bytes: number): number | null {
    this.dropOneIn = isCalm ? 0 : DROP_ONE_IN
    const at = super.dropAt(bytes)
    if (at !== null) emitDisconnect(this.#name)
    return at
  }
}

/** A consumer's acknowledgements whose outcome is not known yet. */
class Sayings {
  readonly #consumer: ShareConsumer
  readonly #name: string
  #open: string[] = []

  constructor(consumer: ShareConsumer, name: string) {
    this.#consumer = consumer
    this.#name = name
  }

  /** Logs the delivery of a record, and returns the delivery id. */
  got({ partition, offset, deliveryCount: count }: ShareRecord, untilMs: number | null): string {
    const id = `${process.pid}-${++deliveries}`
    emit({ got: { partition, offset }, id, by: this.#name, count, atMs: systemClock.wallMs(), untilMs })
    return id
  }

  acknowledge(record: ShareRecord, id: string, decision: Decision): void {
    emit({ said: id, decision, atMs: systemClock.wallMs() })
    this.#open.push(id)
    record[decision]()
  }

  /**
   * Commits the acknowledgements and measures the latency, because a slow response means that acquisition locks may
   * have expired.
   */
  async commit(): Promise<void> {
    const stored = this.#open
    this.#open = []
    const sinceMs = systemClock.wallMs()
    const isStored = await this.#consumer.commit().then(
      () => true,
      () => false,
    )
    const atMs = systemClock.wallMs()
    if (isStored && stored.length > 0) emit({ stored, atMs })
    if (atMs - sinceMs > options.lockMs * LATE_AFTER) emit({ cut: this.#name, sinceMs, atMs })
  }
}

function decide(random: Random): Decision {
  const luck = isCalm ? 0 : random.below(100)
  if (luck < 85) return 'accept'
  return luck < 96 ? 'release' : 'reject'
}

async function work(random: Random): Promise<void> {
  if (!isCalm && random.below(HANGS_ONE_IN) === 0) await systemTimers.sleep(options.lockMs * HANGS_FOR)
  else await systemTimers.sleep(random.below(WORK_MS_MAX))
}

interface ConsumerSession {
  readonly random: Random
  readonly consumer: ShareConsumer
  readonly sayings: Sayings
  readonly signal: AbortSignal
}

/** The client renews the locks of long-running handlers. */
async function handleEach({ random, consumer, sayings, signal }: ConsumerSession): Promise<void> {
  const committing = new AbortController()
  const commits = (async () => {
    while (!committing.signal.aborted) {
      await systemTimers.sleep(COMMIT_MS)
      await sayings.commit()
    }
  })()
  try {
    await consumer.forEach(
      async (record) => {
        const id = sayings.got(record, null)
        await work(random)
        sayings.acknowledge(record, id, decide(random))
      },
      { signal, concurrency: 2 },
    )
  } finally {
    committing.abort()
    await commits
  }
}

/**
 * Acknowledges each record explicitly, even after its acquisition lock has expired. The broker must reject such
 * acknowledgements.
 */
async function decideOnEach({ random, consumer, sayings, signal }: ConsumerSession): Promise<void> {
  const records = consumer.records({ signal })
  let takenMs = 0
  for (;;) {
    const requestedMs = systemClock.wallMs()
    const record = (await records.next()).value as ShareRecord
    if (systemClock.wallMs() - requestedMs > AT_ONCE_MS) takenMs = requestedMs
    const id = sayings.got(record, takenMs + options.lockMs - REPLY_MS_MAX)
    await work(random)
    sayings.acknowledge(record, id, decide(random))
    if (random.below(RECORDS_MAX) === 0) await sayings.commit()
  }
}

async function live(name: string, random: Random): Promise<void> {
  const { bootstrap, group, topic } = options
  const network = new ReportingNetwork(name, random)
  const client = await openClient({
    bootstrap,
    clientId: name,
    waitForBrokersMs: 60_000,
    ports: { network },
    onEvent: ({ type }) => {
      if (type === 'connection-lost') emitDisconnect(name)
    },
  })
  const consumer = ShareConsumer.join(client, { group, topics: [topic], recordsMax: RECORDS_MAX })
  const sayings = new Sayings(consumer, name)
  const signal = AbortSignal.timeout(1 + random.below(LIFETIME_MS_MAX))
  const reading = random.below(2) === 0 ? handleEach : decideOnEach
  await reading({ random, consumer, sayings, signal }).catch((error: Error) => {
    if (!signal.aborted) emit({ note: `${name}: ${error.name}: ${error.message}` })
  })
  await sayings.commit()
  emitDisconnect(name)
  await consumer.leave()
  await client[Symbol.asyncDispose]()
}

for (const name of options.names) {
  const random = seededRandom(`${options.seed} ${name}`)
  void (async () => {
    for (;;) {
      await live(name, random).catch((error: Error) => emit({ note: `${name}: ${error.name}: ${error.message}` }))
      await systemTimers.sleep(REST_MS)
    }
  })()
}
