/**
 * A model of the rule for stops in ../consumer/README.md, like endings-model.ts. Every record must be finished exactly
 * once, whatever its handler does with the signal. A signal may abort only if its lock is lost, or at a deadline.
 */
import assert from 'node:assert/strict'
import { deferred, type Random, seededRandom } from '@ottla/base'
import type { ShareRecord } from '../consumer/share/share-record.ts'
import type { ShareConsumer } from '../consumer/share-consumer.ts'
import type { Kafka } from '../kafka.ts'
import type { Application } from './queue-fixture.ts'

const RECORD_COUNT = 8
const LOCK_MS = 15_000
const CONDUCTS = ['ignores', 'catches', 'throws', 'accepts'] as const

/** How long the step that begins each ending goes on, in ms. */
const STEP_MS = {
  renewal: LOCK_MS + 2_000,
  stop: 1_000,
  close: 1_000,
  deadline: 5_000,
  'rejected renewal': LOCK_MS / 2,
  'lost lock': LOCK_MS + 2_000,
}
const DEADLINE_MS = 2_000
export const SHARE_ENDINGS = Object.keys(STEP_MS) as (keyof typeof STEP_MS)[]

interface Cell {
  readonly way: 'forEach' | 'concurrent' | 'records'
  readonly conduct: (typeof CONDUCTS)[number]
  readonly ending: keyof typeof STEP_MS
}

export function shareCellsOf(ending: Cell['ending']): Cell[] {
  const handlers = (['forEach', 'concurrent'] as const).flatMap((way) =>
    CONDUCTS.map((conduct) => ({ way, conduct, ending })),
  )
  // A loop acknowledges its records itself. Its locks are not renewed, and `close` does not wait for its body.
  const hasLoop = ending === 'stop' || ending === 'lost lock'
  return hasLoop ? [...handlers, { way: 'records', conduct: 'accepts', ending }] : handlers
}

interface Member {
  readonly host: string
  readonly kafka: Kafka
  readonly consumer: ShareConsumer
  readonly stop: AbortController
  /** Whether the member is cut off, so that its acknowledgements cannot arrive. */
  isGone: boolean
}

export class ShareEndingsModel {
  readonly #application: Application
  readonly #cell: Cell
  readonly #random: Random
  /** The name of the topic and of the group. */
  readonly #name: string
  readonly #members: Member[] = []
  /** The records whose work counts, by value. */
  readonly #finished = new Set<string>()
  readonly #repeated: string[] = []
  readonly #aborted: string[] = []
  readonly #begun = deferred<void>()
  #stepsLeft: number

  constructor(application: Application, { seed, ...cell }: Cell & { seed: number }) {
    this.#application = application
    this.#cell = cell
    this.#name = `${cell.way}.${cell.conduct}`.replaceAll(' ', '-')
    this.#random = seededRandom(`${this.#name} ${cell.ending} ${seed}`)
    this.#stepsLeft = this.#random.below(RECORD_COUNT)
  }

  async run(): Promise<void> {
    const { time, open, network } = this.#application
    const { ending } = this.#cell
    const name = this.#name
    await using kafka = open()
    const admin = await kafka.admin()
    await admin.createTopics([{ name, partitions: 2 }])
    const settings = {
      'share.auto.offset.reset': 'earliest',
      'share.record.lock.duration.ms': `${LOCK_MS}`,
      'share.renew.acknowledge.enable': `${ending !== 'rejected renewal'}`,
    }
    const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    await admin.incrementalAlterConfigs([{ resource: { type: 'group', name }, changes }])
    const values = Array.from({ length: RECORD_COUNT }, (_, index) => `${index}`)
    await (await kafka.producer()).sendBatch(
      name,
      values.map((value, index) => ({ value, partition: index % 2 })),
    )
    const first = await this.#start()
    await this.#begun.promise
    await time.sleep(50)
    first.isGone = ending === 'lost lock'
    if (ending === 'stop' || ending === 'lost lock') first.stop.abort()
    if (ending === 'lost lock') network.cut('broker', first.host)
    if (ending === 'close') await first.kafka.close()
    if (ending === 'deadline') await first.kafka.close({ timeoutMs: DEADLINE_MS })
    await this.#start()
    await time.sleep(STEP_MS[ending] + 1_000)
    network.heal('broker', first.host)
    // A record that was left without an acknowledgement comes again within this time.
    await time.sleep(LOCK_MS + 1_000)
    await Promise.all(this.#members.map((member) => member.kafka.close()))
    const skipped = values.filter((value) => !this.#finished.has(value))
    const outcome = { skipped, repeated: this.#repeated, aborted: this.#aborted.length > 0 }
    const expected = { skipped: [], repeated: [], aborted: ending === 'deadline' || ending === 'lost lock' }
    assert.deepEqual({ ...this.#cell, ...outcome }, { ...this.#cell, ...expected })
  }

  async #start(): Promise<Member> {
    const { time, network, open } = this.#application
    const host = `${this.#name}.${this.#members.length}`
    const kafka = open({
      ports: { network: network.join(host), clock: time, timers: time, random: seededRandom(host) },
    })
    const consumer = await kafka.shareConsumer({ group: this.#name, topics: [this.#name] })
    const member = { host, kafka, consumer, stop: new AbortController(), isGone: false }
    this.#members.push(member)
    void this.#read(member).catch((error: unknown) => assert.equal(error, member.stop.signal.reason))
    return member
  }

  async #read(member: Member): Promise<void> {
    const { consumer } = member
    const { signal } = member.stop
    const { way } = this.#cell
    if (way === 'records') for await (const record of consumer.records({ signal })) await this.#call(member, record)
    else
      await consumer.forEach(async (record) => await this.#call(member, record), {
        signal,
        concurrency: way === 'forEach' ? 1 : 3,
      })
  }

  async #call(member: Member, record: ShareRecord): Promise<void> {
    const { conduct, ending } = this.#cell
    const { time } = this.#application
    const value = `${record.value}`
    if (this.#finished.has(value)) this.#repeated.push(value)
    const isSlow = this.#stepsLeft-- === 0
    if (isSlow) this.#begun.resolve()
    // The ending begins between two of these steps' ends, so that no acknowledgement is in flight.
    const stepMs = isSlow ? STEP_MS[ending] : 200 * (1 + this.#random.below(3))
    record.signal.addEventListener('abort', () => this.#aborted.push(value))
    try {
      await time.sleep(stepMs, conduct === 'catches' || conduct === 'throws' ? { signal: record.signal } : {})
    } catch (error) {
      if (conduct === 'throws') throw error
    }
    if (conduct === 'accepts') record.accept()
    // Nothing counts after an abort, so the record must come again.
    if (record.signal.aborted) return
    if (!member.isGone) this.#finished.add(value)
  }
}
