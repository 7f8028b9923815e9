/**
 * Generates an application of one to three joins with tables from a seed, with its unsorted input, and with the SQL query
 * that gives its results. Each input is a SQL table of `Line`.
 */
import type { Random } from '@ottla/base'
import { formats, TypedTopic } from '@ottla/client'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { type GlobalTable, type Stream, StreamsApp, sum, type Table, tumbling } from '../index.ts'
import { END_RESEND_MS } from '../task/packs.ts'
import { OUT } from './app-fixture.ts'

const KEY_COUNT = 6
const TIME_MS_MAX = 1000
const WINDOW_MS = 100

/** `k` is the record's key, and `other` a second key. No two lines of an input have the same `ms`. */
export type Line = { line: number; k: string; other: string; n: number; ms: number }

interface Side {
  readonly title: string
  readonly table: Table<string, number> | GlobalTable<string, Line>
  /** Gives `k` and `n`, and `ms` if the join is by time. */
  readonly query: string
  readonly isByTime?: boolean
  /** The condition under which a row `t` is still valid for a record `s`. */
  readonly isValid?: string
  readonly options?: { loadTableFirst: true }
}

export class RandomJoins {
  readonly inputs = new Map<string, Line[]>()
  /** Gives one text for each result. */
  readonly query: string
  readonly titles: string[] = []
  readonly #app = new StreamsApp({ id: 'joins', partitionWait: 'forever' })
  readonly #random: Random
  /** Whether it runs with `until: 'end'`. Only then are windows and a short history independent of the order. */
  readonly #isBatch: boolean
  readonly #events: Stream<string | null, Line>
  readonly #hasTime: boolean

  constructor(random: Random) {
    this.#random = random
    this.#isBatch = random.below(2) === 0
    this.#hasTime = random.below(4) > 0
    this.#events = this.#stream('events', this.#hasTime)
    let [stream, query] = [this.#events, 'from events']
    for (let at = 0, count = 1 + random.below(3); at < count; at++) {
      const { title, table, options, isByTime, isValid = 'true', query: rows } = this.#side(`table${at}`)
      const by = this.#pick(['key', 'key', 'on', 'keyBy'] as const)
      const kind = this.#pick(['leftJoin', 'leftJoin', 'join'] as const)
      const combine = (line: Line, row: number | Line | null, { key }: { key: string | null }): Line => {
        const n = typeof row === 'object' ? (row?.n ?? -1) : row
        return { ...line, k: key!, n: (line.n * 31 + n + 1) % 9973 }
      }
      // A join with a global table keeps the key, which the query would have to know.
      const isOn = by === 'on' && title !== 'global'
      const keyed = by === 'key' || isOn ? stream : stream.keyBy(({ other }): string | null => other)
      const on = isOn && { on: ({ other }: Line) => other }
      stream = keyed[kind as 'leftJoin'](`join${at}`, table as Table<string, number>, { combine, ...options, ...on })
      const key = by === 'key' ? 's.k' : 's.other'
      query = `select line, k, other, ms, (n * 31 + ifnull(found, -1) + 1) % 9973 as n from
        (select s.line, ${key} as k, s.other, s.ms, s.n, if(${isValid}, t.n, null) as found from (${query}) s
         ${isByTime ? 'asof' : ''} left join (${rows}) t on ${key} = t.k ${isByTime ? 'and s.ms >= t.ms' : ''})
        ${kind === 'join' ? 'where found is not null' : ''}`
      this.titles.push(`${kind} by ${by} with a table: ${title}`)
    }
    const isWindowed = this.#isBatch && random.below(2) === 0
    const results = isWindowed
      ? windowSums(stream, 'results').map(({ start, value }, { key }) => `${key} ${start} ${value}`)
      : stream.map(({ line, k, n }) => `${k} ${line} ${n}`)
    results.to(OUT)
    this.query = isWindowed
      ? `select concat_ws(' ', k, ms - ms % ${WINDOW_MS}, sum(n)) from (${query}) group by k, ms - ms % ${WINDOW_MS}`
      : `select concat_ws(' ', k, line, n) from (${query})`
    this.titles.push(this.#isBatch ? 'as a batch job' : 'continuously', ...(isWindowed ? ['in windows'] : []))
  }

  /** Runs the application under a random schedule with restarts. A continuous run may get its events meanwhile. */
  async run(): Promise<{ results: string[]; droppedCount: number }> {
    const random = this.#random
    const partitionCount = 1 + random.below(3)
    const cluster = new MemoryCluster(this.#app.compile(), () => partitionCount)
    cluster.isBounded = this.#isBatch
    const isLive = !this.#isBatch && !this.titles.some((title) => title.includes('own'))
    const append = (topic: string, lines: readonly Line[]): void => {
      for (const line of lines) {
        // With `time`, the timestamp is that of the load.
        const timestampMs = topic === 'events' && !this.#hasTime ? line.ms : random.below(2 * TIME_MS_MAX)
        cluster.append(topic, { key: line.k, value: JSON.stringify(line), timestampMs })
      }
    }
    const events = [...this.inputs.get('events')!]
    for (const [topic, lines] of this.inputs) if (topic !== 'events') append(topic, lines)
    if (!isLive) append('events', events.splice(0))
    await cluster.loadGlobalTables()
    for (let step = random.below(100); step > 0 || events.length > 0; step--) {
      append('events', events.splice(0, random.below(4)))
      const task = cluster.tasks[random.below(cluster.tasks.length)]!
      if (random.below(5) === 0) cluster.close(task)
      await cluster.step(task, 1 + random.below(8))
    }
    for (let round = 0; round < 2; round++, cluster.nowMs += END_RESEND_MS) await cluster.settle()
    const results = cluster.records(OUT.name).map(({ value }) => String(value))
    return { results, droppedCount: cluster.events.length + cluster.missedCount }
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!
  }

  #topic(name: string): TypedTopic<Line> {
    const random = this.#random
    const times = new Set(Array.from({ length: this.#pick([0, 4, 30, 30, 30]) }, () => random.below(TIME_MS_MAX)))
    const keyOf = (): string => `k${random.below(KEY_COUNT)}`
    this.inputs.set(
      name,
      Array.from(times, (ms, line) => ({ line, k: keyOf(), other: keyOf(), n: random.below(1000), ms })),
    )
    return new TypedTopic(name, { value: formats.json<Line>() })
  }

  #stream(name: string, hasTime: boolean): Stream<string | null, Line> {
    return this.#app.stream(this.#topic(name), hasTime ? { time: timeOf } : {})
  }

  #side(name: string): Side {
    const app = this.#app
    const latest = (from: string) => `select k, arg_max(n, line) as n from ${from} group by k`
    const sums = (from: string) => `select other as k, sum(n) as n from ${from} group by other`
    const history = this.#isBatch ? 10 : TIME_MS_MAX
    const byOther = (stream: Stream<string | null, Line>) => stream.keyBy(({ other }) => other)
    const rekeyedVersions = (from: string) => ({ query: `select other as k, n, ms from ${from}`, isByTime: true })
    const sides: Record<string, () => Omit<Side, 'title'>> = {
      plain: () => ({ table: app.table(name, this.#topic(name)).map(numberOf), query: latest(name) }),
      global: () => ({ table: app.globalTable(name, this.#topic(name)), query: latest(name) }),
      filtered: () => ({
        table: app
          .table(name, this.#topic(name))
          .map(numberOf)
          .filter((n) => n % 3 > 0),
        query: `from (${latest(name)}) where n % 3 > 0`,
      }),
      // The lines of a new key come from one partition, so that their order is known.
      'with new keys': () => ({
        table: this.#stream(name, false)
          .map(async (line) => line, { concurrency: 3 })
          .keyBy(({ k }) => `k${(Number(k[1]) + 1) % KEY_COUNT}`)
          .map(numberOf)
          .toTable(name),
        query: `select 'k' || (k[2]::int + 1) % ${KEY_COUNT} as k, n from (${latest(name)})`,
      }),
      aggregated: () => ({
        table: byOther(this.#stream(name, this.#random.below(2) === 0))
          .groupByKey()
          .aggregate(name, sum(numberOf)),
        query: sums(name),
      }),
      regrouped: () => ({
        table: app
          .table(`${name}-source`, this.#topic(name))
          .groupBy(({ other }) => other)
          .aggregate(
            name,
            sum(({ n }: Line) => n + 1),
          )
          .filter((n) => n > 0),
        query: sums(`(select arg_max(other, line) as other, arg_max(n, line) + 1 as n from ${name} group by k)`),
      }),
      'joined by a foreign key': () => ({
        table: app.table(`${name}-a`, this.#topic(name)).join(name, app.table(`${name}-b`, this.#topic(`${name}b`)), {
          on: ({ other }) => other,
          combine: (_, { n }) => n,
        }),
        query: `select a.k, b.n from (select k, arg_max(other, line) as other from ${name} group by k) a
          join (${latest(`${name}b`)}) b on a.other = b.k`,
      }),
      'with time': () => ({
        table: app.table(name, this.#topic(name), { time: timeOf }).map(numberOf),
        query: `from ${name}`,
        isByTime: true,
      }),
      'with time and a ttl': () => ({
        table: app
          .table(name, this.#topic(name), { time: timeOf, ttl: this.#isBatch ? 150 : TIME_MS_MAX })
          .map(numberOf),
        query: `from ${name}`,
        isByTime: true,
        isValid: this.#isBatch ? 's.ms < t.ms + 150' : 'true',
      }),
      'with a history': () => ({
        table: app.table(name, this.#topic(name), { time: timeOf, history }).map(numberOf),
        query: `from ${name}`,
        isByTime: true,
      }),
      'with time and new keys': () => ({
        table: byOther(this.#stream(name, true))
          .map(numberOf)
          .toTable(name, this.#pick([{}, { history }])),
        ...rekeyedVersions(name),
      }),
      'own, aggregated': () => ({
        table: byOther(this.#events).groupByKey().aggregate(name, sum(numberOf)),
        query: sums('events'),
      }),
      'own, latest': () => ({
        table: this.#events.map(numberOf).toTable(name),
        query: latest('events'),
        options: { loadTableFirst: true },
      }),
      'own, with a history': () => ({
        table: byOther(this.#events).map(numberOf).toTable(name, { history }),
        ...rekeyedVersions('events'),
      }),
    }
    if (this.#isBatch)
      sides['from windows'] = () => ({
        table: windowSums(this.#stream(name, true), `${name}-windows`)
          .groupByKey()
          .aggregate(
            name,
            sum(({ value }: { value: number }) => value),
          ),
        query: `select k, sum(n) as n from ${name} group by k`,
      })
    const title = this.#pick(Object.keys(sides))
    return { title, ...sides[title]!() }
  }
}

function timeOf({ ms }: Line): number {
  return ms
}

function numberOf({ n }: Line): number {
  return n
}

function windowSums(stream: Stream<string | null, Line>, name: string) {
  return stream
    .groupByKey()
    .window(tumbling(WINDOW_MS, { grace: 0 }))
    .aggregate(name, sum(numberOf))
    .final()
}
