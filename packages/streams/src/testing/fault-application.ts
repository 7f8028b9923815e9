/**
 * The application of the fault tests, its input, and the output of an undisturbed run. It has a stateless path, a
 * repartitioned count, and final window results by an object key whose property order varies. The simulator and the
 * test with real processes share it.
 */
import type { Random } from '@ottla/base'
import { type Client, formats, TypedTopic } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import type { ProducerRecord } from '@ottla/client/producer'
import { StreamsApp, sum, tumbling } from '../index.ts'

export const INPUT = 'payments'
export const INPUT_PARTITIONS = 3
/** The output topics, each of which has one partition. */
export const OUTPUTS = ['copies', 'counts', 'sums'] as const

const WINDOW_MS = 1_000
const START_MS = 1_700_000_000_000
const STEP_MS = 20
/** The user of the records that close the last windows. */
const CLOSER = 'closer'

export interface Payment {
  readonly id: number
  readonly user: string
  readonly amount: number
  readonly atMs: number
}

/** The output values in order, grouped by topic and key. */
export type Output = Map<string, string[]>

/**
 * The `isExtended` version has an additional state store, so its instances cannot run beside the others. Its output is
 * the same.
 */
export function faultApplication({ isExtended = false, wait = async () => {} } = {}) {
  const app = new StreamsApp({ id: 'fault-test', partitionWait: 'forever' })
  const text = (name: string) => new TypedTopic(name, { value: formats.text })
  const payments = app.stream(new TypedTopic(INPUT, { value: formats.json<Payment>() }), { time: ({ atMs }) => atMs })
  payments.map((payment) => wait().then(() => String(payment.amount)), { concurrency: 8 }).to(text('copies'))
  const counts = payments.groupBy(({ user }) => user).count('counts')
  counts.updates().map(String).to(text('counts'))
  payments
    .groupBy(({ id, user }) => (id % 2 === 0 ? { user, currency: 'EUR' } : { currency: 'EUR', user }))
    .window(tumbling(WINDOW_MS, { grace: 0 }))
    .aggregate(
      'sums',
      sum(({ amount }: Payment) => amount),
    )
    .final()
    .keyBy((_, { key }) => key.user)
    .map(({ start, value }) => `${start} ${value}`)
    .to(text('sums'))
  if (isExtended) payments.groupByKey().count('ids')
  return { app, counts }
}

/** Generates the input in the order of event time. */
export class Payments {
  readonly all: Payment[] = []
  readonly #random: Random
  readonly #userCount: number

  constructor(random: Random, userCount: number) {
    this.#random = random
    this.#userCount = userCount
  }

  next(): ProducerRecord {
    const user = `user-${this.#random.below(this.#userCount)}`
    return this.#add({ user, atMs: START_MS + this.all.length * STEP_MS }, this.#random.below(INPUT_PARTITIONS))
  }

  /** Returns a final record for each partition, which closes the remaining windows. */
  closing(): ProducerRecord[] {
    const atMs = START_MS + this.all.length * STEP_MS + 2 * WINDOW_MS
    return Array.from({ length: INPUT_PARTITIONS }, (_, partition) => this.#add({ user: CLOSER, atMs }, partition))
  }

  /** The output of an undisturbed run, after `closing`. */
  expected(): Output {
    const output: Output = new Map(this.all.map(({ id, amount }) => [`copies ${id}`, [String(amount)]]))
    for (const [user, own] of Map.groupBy(this.all, (payment) => payment.user)) {
      output.set(
        `counts ${user}`,
        Array.from(own, (_, index) => String(index + 1)),
      )
      if (user === CLOSER) continue
      const windows = Map.groupBy(own, ({ atMs }) => atMs - (atMs % WINDOW_MS))
      const totalOf = (some: Payment[]): number => some.reduce((total, { amount }) => total + amount, 0)
      output.set(
        `sums ${user}`,
        Array.from(windows, ([start, some]) => `${start} ${totalOf(some)}`),
      )
    }
    return output
  }

  #add(fields: Pick<Payment, 'user' | 'atMs'>, partition: number): ProducerRecord {
    const payment = { ...fields, id: this.all.length, amount: 1 + this.#random.below(1000) }
    this.all.push(payment)
    return { partition, key: String(payment.id), value: JSON.stringify(payment) }
  }
}

/** Reads the committed output that exists now. */
export async function readOutput(client: Client): Promise<Output> {
  const assignments = OUTPUTS.map((topic) => ({ topic, partition: 0, from: 'beginning', until: 'end' }) as const)
  await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  const output: Output = new Map()
  for await (const { topic, key, value } of reader.records()) {
    const values = output.get(`${topic} ${key}`) ?? []
    values.push(String(value))
    output.set(`${topic} ${key}`, values)
  }
  return output
}

/** Returns the first difference. Output that is only incomplete is `missing`, and any other difference is `wrong`. */
export function compareOutput(actual: Output, expected: Output): { kind: 'wrong' | 'missing'; text: string } | null {
  for (const [name, values] of actual) {
    const due = expected.get(name) ?? []
    const at = values.findIndex((value, index) => value !== due[index])
    if (at >= 0) return { kind: 'wrong', text: `record ${at} of "${name}" is "${values[at]}", not "${due[at]}"` }
  }
  for (const [name, due] of expected) {
    const count = actual.get(name)?.length ?? 0
    if (count < due.length) return { kind: 'missing', text: `"${name}" has ${count} of ${due.length} records` }
  }
  return null
}
