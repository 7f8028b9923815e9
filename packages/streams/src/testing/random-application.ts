/**
 * Generates a random application and its input from a seed. Each operator is added twice: to the application, and to a
 * model that computes its results from whole arrays. Only compositions whose results the manual promises to be
 * deterministic are generated, so aggregators are commutative, and each grace period is exactly as long as the disorder
 * of its input. Handlers modify whatever the manual lets them modify.
 */
import { type Random, seededRandom } from '@ottla/base'
import { type Format, formats, TypedTopic } from '@ottla/client'
import type { ProducerRecord } from '@ottla/client/producer'
import {
  hopping,
  type ProcessOptions,
  type Stream,
  StreamsApp,
  session,
  sliding,
  type Table,
  tumbling,
  type Windows,
} from '../index.ts'

const KEY_COUNT = 6
const DISORDER_MS = 6
/**
 * The rows of input tables are older than this time, and the records of streams are newer, so a stream joins the final
 * rows.
 */
const START_MS = 10_000
/** A stream with more records than this feeds no further operator, because joins multiply their number. */
const EVENTS_MAX = 200

/** The number is nested, so that a shallow copy does not protect it. */
type Value = { box: { n: number } }
type Event = { readonly id: number; readonly n: number; readonly timeMs: number }
type Input = Value & { timeMs: number }
type Span = readonly [fromMs: number, toMs: number]

/** A type of keys. The model refers to a key by its id. */
interface KeyKind {
  keyOf(id: number, isReversed: boolean): unknown
  idOf(key: never): number
  /** The format of an input topic. */
  format(): Format<never, unknown>
}

interface ModelStream {
  readonly stream: Stream<unknown, Value>
  readonly kind: KeyKind
  readonly events: readonly Event[]
  readonly disorderMs: number
}

export interface ModelTable {
  readonly table: Table<unknown, Value>
  readonly kind: KeyKind
  readonly rows: ReadonlyMap<number, number>
  /**
   * Whether the table is read directly from a topic, and is therefore complete before any stream record is joined with
   * it.
   */
  readonly isInput?: boolean
}

const OBJECTS: KeyKind = {
  keyOf: (id, isReversed) => (isReversed ? { a: { y: 'é', x: 1 }, id } : { id, a: { x: 1, y: 'é' } }),
  idOf: (key: { id: number }) => key.id,
  format: () => ({ ...formats.json(), encode: (key) => JSON.stringify(key, ['id', 'a', 'y', 'x']) }),
}
const KINDS: readonly KeyKind[] = [
  { keyOf: (id) => `${id}${id % 2 ? 'é\0' : ''}`, idOf: (key: string) => Number(key[0]), format: () => formats.text },
  { keyOf: (id) => id, idOf: (key: number) => key, format: () => formats.json() },
  { keyOf: (id) => Buffer.of(id, 0, 255), idOf: (key: Buffer) => key[0]!, format: () => formats.bytes },
  OBJECTS,
]

export const OUTPUT = new TypedTopic('output', { key: formats.json<unknown>(), value: formats.json<unknown>() })

const boxed = (n: number): Value => ({ box: { n } })
const total = (some: readonly { n: number }[]): number => some.reduce((sum, { n }) => sum + n, 0)
const mixed = (left: number | undefined, right: number | undefined): number =>
  (((left ?? 0) * 31 + (right ?? 0)) % 997) + 1
const combine = (left: Value | null, right: Value | null): Value => boxed(mixed(left?.box.n, right?.box.n))

function addTo(sum: Value, value: Value, sign = 1): Value {
  sum.box.n += sign * value.box.n
  return sum
}

const SUM = {
  start: () => boxed(0),
  add: addTo,
  merge: addTo,
  subtract: (sum: Value, value: Value) => addTo(sum, value, -1),
}

export class RandomApplication {
  readonly app: StreamsApp
  readonly partitions: number
  /** The records of the input tables, which must exist before the application starts. */
  readonly rows: [topic: string, record: ProducerRecord][] = []
  readonly records: [topic: string, record: ProducerRecord][] = []
  readonly tables: ModelTable[] = []
  /** A handler throws after this many further calls. */
  callsUntilFailure = Infinity
  readonly #random: Random
  readonly #disorderMs: number
  readonly #streams: ModelStream[] = []
  readonly #expected: string[] = []
  #nameCount = 0

  /**
   * With `idleMs`, the event time of each record equals its timestamp, which must be the wall-clock time at which it is
   * appended.
   */
  constructor(seed: number, idleMs?: number) {
    const time =
      idleMs === undefined ? { partitionWait: 'forever' as const } : { advanceByClockAndDropLateAfter: idleMs }
    this.app = new StreamsApp({ id: 'random', ...time })
    this.#disorderMs = idleMs === undefined ? DISORDER_MS : 0
    this.#random = seededRandom(`application ${seed}`)
    this.partitions = 1 + this.#random.below(3)
    const usual = this.#pick(KINDS)
    const kind = (): KeyKind => this.#pick([usual, usual, ...KINDS])
    for (let index = 0; index < 2; index++) this.#addStream(this.#inputStream(kind()))
    for (let index = 0; index < 2; index++) this.#addTable(this.#inputTable(kind()))
    const streamOperators = [
      this.#stateless,
      this.#rekeyed,
      this.#merged,
      this.#windowed,
      this.#windowed,
      this.#processed,
      this.#joined,
      this.#enriched,
    ]
    const tableOperators = [this.#aggregated, this.#viewed, this.#regrouped, this.#tablesJoined]
    for (let count = 2 + this.#random.below(7); count > 0; count--) {
      if (this.#random.below(3) === 0) this.#addTable(this.#pick(tableOperators).call(this, this.#pick(this.tables)))
      else this.#addStream(this.#pick(streamOperators).call(this, this.#someStream()))
    }
    this.records.sort(([, left], [, right]) => left.timestampMs! - right.timestampMs!)
  }

  /** Returns the missing and unexpected output lines. A table's updates are compacted by the bytes of their keys. */
  differences(output: readonly { key: Buffer | null; value: Buffer | null }[]): string[] {
    const lines = new Map<unknown, string | null>()
    for (const record of output) {
      const { table, line } = JSON.parse(String(record.value))
      lines.set(table === undefined ? record : `${table} ${record.key}`, line)
    }
    const counts = new Map<string, number>()
    for (const line of lines.values()) if (line !== null) counts.set(line, (counts.get(line) ?? 0) + 1)
    for (const line of this.#expected) counts.set(line, (counts.get(line) ?? 0) - 1)
    return Array.from(counts).flatMap(([line, count]) =>
      count === 0 ? [] : `${count > 0 ? 'extra' : 'missing'} ${line}`,
    )
  }

  /** Returns each key, with the number that a query of the table must return. */
  lookups({ kind, rows }: ModelTable): [key: unknown, n: number | undefined][] {
    return Array.from({ length: KEY_COUNT }, (_, id) => [this.#keyOf(kind, id), rows.get(id)])
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!
  }

  #name(operator: string): string {
    return `${operator}-${this.#nameCount++}`
  }

  #keyOf(kind: KeyKind, id: number): unknown {
    return kind.keyOf(id % KEY_COUNT, this.#random.below(2) === 0)
  }

  #someStream(): ModelStream {
    return this.#pick([...this.#streams, this.#streams.at(-1)!])
  }

  /** Makes a handler synchronous, asynchronous, or randomly one or the other on each call. */
  #timed<Arguments extends unknown[], R>(handler: (...rest: Arguments) => R): (...rest: Arguments) => R | Promise<R> {
    const later = async (...rest: Arguments): Promise<R> => {
      for (let turns = this.#random.below(8); turns > 0; turns--) await null
      return handler(...rest)
    }
    return this.#pick([handler, later, (...rest: Arguments) => this.#pick([handler, later])(...rest)])
  }

  #write(result: unknown): unknown {
    if (--this.callsUntilFailure < 0) throw new Error('planted failure')
    return result
  }

  #addStream(model: ModelStream): void {
    const name = this.#name('stream')
    const line = ({ id, n, timeMs }: Event): string => `${name} ${id}=${n}@${timeMs}`
    this.#expected.push(...model.events.map(line))
    model.stream
      .map(({ box }, { key, timestampMs }) =>
        this.#write({ line: line({ id: model.kind.idOf(key as never), n: box.n, timeMs: timestampMs }) }),
      )
      .to(OUTPUT)
    if (model.events.length <= EVENTS_MAX) this.#streams.push(model)
  }

  #addTable(model: ModelTable): void {
    const table = this.#name('table')
    this.#expected.push(...Array.from(model.rows, ([id, n]) => `${table} ${id}=${n}`))
    model.table
      .updates({ coalesce: this.#random.below(2) === 0 })
      .map((value, { key }) =>
        this.#write({ table, line: value && `${table} ${model.kind.idOf(key as never)}=${value.box.n}` }),
      )
      .to(OUTPUT)
    this.tables.push(model)
  }

  #topic(format: Format<never, unknown>): TypedTopic<Input, Input, unknown> {
    const later = {
      isAsync: true,
      encode: async (key: never) => format.encode(key),
      decode: async (bytes: Buffer) => format.decode(bytes),
    }
    const key = (this.#random.below(6) === 0 ? later : format) as Format<unknown>
    return new TypedTopic(this.#name('input'), { key, value: formats.json<Input>() })
  }

  #inputStream(kind: KeyKind): ModelStream {
    // With plain JSON, equal keys have different bytes and partitions.
    const isScattered = kind === OBJECTS && this.#random.below(2) === 0
    const format = isScattered ? formats.json() : kind.format()
    const topic = this.#topic(format)
    let latestMs = START_MS
    const events = Array.from({ length: this.#random.below(50) }, () => {
      latestMs += this.#pick([0, 1, 2, 3, 20])
      const event = {
        id: this.#random.below(KEY_COUNT),
        n: 1 + this.#random.below(99),
        timeMs: latestMs - this.#random.below(this.#disorderMs + 1),
      }
      const value = JSON.stringify({ ...boxed(event.n), timeMs: event.timeMs })
      this.records.push([
        topic.name,
        { key: format.encode(this.#keyOf(kind, event.id) as never), value, timestampMs: latestMs },
      ])
      return event
    })
    const stream = this.app.stream(topic, { time: ({ timeMs }) => timeMs })
    return {
      stream: isScattered ? stream.repartition(this.#name('gather')) : stream,
      kind,
      events,
      disorderMs: this.#disorderMs,
    }
  }

  #inputTable(kind: KeyKind): ModelTable {
    const format = kind.format()
    const topic = this.#topic(format)
    const rows = new Map<number, number>()
    for (let timestampMs = 0; timestampMs < 12; timestampMs++) {
      const [id, n] = [this.#random.below(KEY_COUNT), this.#pick([0, 1, 1, 1]) * (1 + this.#random.below(99))]
      if (n === 0) rows.delete(id)
      else rows.set(id, n)
      const value = n === 0 ? null : JSON.stringify(boxed(n))
      this.rows.push([topic.name, { key: format.encode(this.#keyOf(kind, id) as never), value, timestampMs }])
    }
    const table = this.app.table(this.#name('rows'), topic, this.#pick([{}, {}, { history: 3 }]))
    return { table: table as Table<unknown, Value>, kind, rows, isInput: true }
  }

  #stateless(from: ModelStream): ModelStream {
    const options = { concurrency: this.#pick([1, 3]) }
    const copies = (n: number): number[] => [n + 1, n + 2].slice(n % 3)
    const { even, rest } = from.stream.branch({ even: ({ box }) => box.n % 2 === 0 })
    const stream = even
      .flatMap(
        this.#timed(({ box }: Value) => copies(box.n).map(boxed)),
        options,
      )
      .merge(
        rest.filter(
          this.#timed(({ box }: Value) => box.n % 5 > 0),
          options,
        ),
      )
    const events = from.events.flatMap((event) => {
      if (event.n % 2 === 0) return copies(event.n).map((n) => ({ ...event, n }))
      return event.n % 5 > 0 ? [event] : []
    })
    return { ...from, stream, events }
  }

  #rekeyed(from: ModelStream, kind = this.#pick(KINDS)): ModelStream {
    const keyed = from.stream.keyBy(({ box }) => this.#keyOf(kind, box.n))
    const stream = this.#random.below(4) === 0 ? keyed.repartition(this.#name('move')) : keyed
    return { ...from, stream, kind, events: from.events.map((event) => ({ ...event, id: event.n % KEY_COUNT })) }
  }

  #partnerOf({ kind }: ModelStream): ModelStream {
    const other = this.#someStream()
    return other.kind === kind ? other : this.#rekeyed(other, kind)
  }

  #merged(from: ModelStream): ModelStream {
    const other = this.#partnerOf(from)
    const disorderMs = Math.max(from.disorderMs, other.disorderMs)
    return { ...from, stream: from.stream.merge(other.stream), events: [...from.events, ...other.events], disorderMs }
  }

  #windowed(from: ModelStream): ModelStream {
    const size = 2 + this.#random.below(12)
    const options = { grace: from.disorderMs, ...this.#pick([{}, { retention: 20 }]) }
    const windows = this.#pick<Windows>([
      tumbling(size, options),
      hopping(size, { ...options, advance: size >> 1 }),
      sliding(size, options),
      session(size, options),
    ])
    const grouped = from.stream.groupByKey().window(windows)
    const name = this.#name(windows.kind)
    const sums =
      this.#random.below(2) === 0
        ? grouped.aggregate(name, SUM)
        : grouped.reduce(name, (earlier, later) => addTo(later, earlier))
    const events = Array.from(Map.groupBy(from.events, ({ id }) => id)).flatMap(([id, own]) =>
      spansOf(
        own.map(({ timeMs }) => timeMs),
        windows,
      ).flatMap(([fromMs, toMs]) => {
        const inside = own.filter(({ timeMs }) => timeMs >= fromMs && timeMs <= toMs)
        return inside.length === 0 ? [] : { id, n: total(inside), timeMs: toMs }
      }),
    )
    if (this.#random.below(2) === 0) {
      this.#expected.push(...events.map(({ id, n, timeMs }) => `${name} ${id}=${n}@${timeMs}`))
      const isEndExclusive = windows.kind === 'tumbling' || windows.kind === 'hopping'
      sums
        .updates({ coalesce: this.#random.below(2) === 0 })
        .map(({ start, end, value }, { key }) => ({
          table: `${name} ${start} ${end}`,
          line: value && `${name} ${from.kind.idOf(key as never)}=${value.box.n}@${end - Number(isEndExclusive)}`,
        }))
        .to(OUTPUT)
    }
    return { ...from, stream: sums.final().map(({ value }) => value), events, disorderMs: 0 }
  }

  /** Sums each key by intervals, with a timer for each interval. */
  #processed(from: ModelStream): ModelStream {
    const sizeMs = 1 + this.#random.below(15)
    const dueMs = (timeMs: number): number => timeMs - (timeMs % sizeMs) + sizeMs + from.disorderMs
    type Handlers = Required<ProcessOptions<unknown, Value, Record<number, number>, Value>>
    const onRecord: Handlers['onRecord'] = ({ box }, { state, timers, timestampMs }) => {
      const sums = state.get() ?? {}
      sums[dueMs(timestampMs)] = (sums[dueMs(timestampMs)] ?? 0) + box.n
      state.set(sums)
      timers.at(dueMs(timestampMs))
    }
    const onTimer: Handlers['onTimer'] = ({ state, emit, timestampMs }) => {
      const { [timestampMs]: n, ...others } = state.get()!
      const value = boxed(n!)
      emit(value)
      value.box.n = -1
      state.set(others)
    }
    const handlers = { concurrency: this.#pick([1, 3]), onRecord: this.#timed(onRecord), onTimer: this.#timed(onTimer) }
    const groups = Map.groupBy(from.events, ({ id, timeMs }) => `${id} ${dueMs(timeMs)}`)
    const events = Array.from(groups.values(), (some) => ({
      id: some[0]!.id,
      n: total(some),
      timeMs: dueMs(some[0]!.timeMs),
    }))
    return { ...from, stream: from.stream.process(this.#name('process'), handlers as Handlers), events, disorderMs: 0 }
  }

  #joined(left: ModelStream): ModelStream {
    const right = this.#partnerOf(left)
    const method = this.#pick(['join', 'leftJoin', 'outerJoin'] as const)
    const within = { before: this.#random.below(8), after: this.#random.below(8) }
    const grace = Math.max(left.disorderMs, right.disorderMs)
    const stream = left.stream[method as 'outerJoin'](this.#name(method), right.stream, { within, grace, combine })
    const matches = (one: Event, other: Event): boolean =>
      one.id === other.id && other.timeMs >= one.timeMs - within.before && other.timeMs <= one.timeMs + within.after
    const events = left.events.flatMap((one) => {
      const partners = right.events.filter((other) => matches(one, other))
      if (partners.length === 0 && method !== 'join') return { ...one, n: mixed(one.n, 0) }
      return partners.map(({ n, timeMs }) => ({ id: one.id, n: mixed(one.n, n), timeMs: Math.max(one.timeMs, timeMs) }))
    })
    const unmatched = right.events.filter(
      (other) => method === 'outerJoin' && !left.events.some((one) => matches(one, other)),
    )
    events.push(...unmatched.map((other) => ({ ...other, n: mixed(0, other.n) })))
    return { ...left, stream, events, disorderMs: 0 }
  }

  #enriched(from: ModelStream): ModelStream {
    const { table, kind, rows } = this.#pick(this.tables.filter(({ isInput }) => isInput))
    const method = this.#pick(['join', 'leftJoin'] as const)
    const isByKey = kind === from.kind && this.#random.below(3) > 0
    const on = isByKey ? {} : { on: ({ box }: Value) => this.#keyOf(kind, box.n) }
    const stream = from.stream[method as 'leftJoin'](
      this.#name(`table-${method}`),
      table as Table<never, Value>,
      { ...on, combine } as never,
    )
    const events = from.events.flatMap((event) => {
      const id = isByKey ? event.id : event.n % KEY_COUNT
      return method === 'join' && !rows.has(id) ? [] : { ...event, id, n: mixed(event.n, rows.get(id)) }
    })
    return { ...from, stream: stream as Stream<unknown, Value>, kind, events }
  }

  #aggregated(): ModelTable {
    const { stream, kind, events } = this.#someStream()
    const name = this.#name('sum')
    const table =
      this.#random.below(2) === 0 ? stream.groupByKey().aggregate(name, SUM) : stream.groupByKey().reduce(name, addTo)
    return { table: table as Table<unknown, Value>, kind, rows: totalsOf(events) }
  }

  #viewed(from: ModelTable): ModelTable {
    const table = from.table.filter(({ box }) => box.n % 3 > 0).map(({ box }) => boxed(box.n + 1))
    return {
      ...from,
      table,
      rows: new Map(Array.from(from.rows).flatMap(([id, n]) => (n % 3 > 0 ? [[id, n + 1]] : []))),
    }
  }

  #regrouped(from: ModelTable, kind = this.#pick(KINDS)): ModelTable {
    const sums = from.table.groupBy(({ box }) => this.#keyOf(kind, box.n)).aggregate(this.#name('regroup'), SUM)
    const rows = totalsOf(Array.from(from.rows.values(), (n) => ({ id: n % KEY_COUNT, n })))
    // Empty groups are filtered out, because their existence depends on intermediate updates.
    return { table: sums.filter(({ box }) => box.n > 0) as Table<unknown, Value>, kind, rows }
  }

  #tablesJoined(left: ModelTable): ModelTable {
    const right = this.#pick(this.tables)
    const isByKey = left.kind === right.kind && this.#random.below(3) > 0
    const method = this.#pick(isByKey ? (['join', 'leftJoin', 'outerJoin'] as const) : (['join', 'leftJoin'] as const))
    const on = isByKey ? {} : { on: ({ box }: Value) => (box.n % 7 === 0 ? null : this.#keyOf(right.kind, box.n)) }
    const table = left.table[method as 'outerJoin'](this.#name(`tables-${method}`), right.table, { ...on, combine })
    const rows = new Map<number, number>()
    for (const id of [...left.rows.keys(), ...(method === 'outerJoin' ? right.rows.keys() : [])]) {
      const n = left.rows.get(id)
      const other = right.rows.get(isByKey ? id : n! % 7 === 0 ? -1 : n! % KEY_COUNT)
      if (other !== undefined || method !== 'join') rows.set(id, mixed(n, other))
    }
    return { table, kind: left.kind, rows }
  }
}

function totalsOf(events: readonly { id: number; n: number }[]): Map<number, number> {
  return new Map(
    Array.from(
      Map.groupBy(events, ({ id }) => id),
      ([id, own]) => [id, total(own)],
    ),
  )
}

/** The first and last instant of each window that the records of one key may define. */
function spansOf(times: readonly number[], { kind, sizeMs, advanceMs }: Windows): Span[] {
  if (kind === 'session') {
    const sorted = times.toSorted((left, right) => left - right)
    const starts = sorted.filter((timeMs, at) => timeMs - (sorted[at - 1] ?? -Infinity) > sizeMs)
    const ends = sorted.filter((timeMs, at) => (sorted[at + 1] ?? Infinity) - timeMs > sizeMs)
    return starts.map((start, at) => [start, ends[at]!])
  }
  const starts = times.flatMap((timeMs) => {
    if (kind === 'sliding') return [timeMs - sizeMs, timeMs + 1]
    return Array.from({ length: sizeMs }, (_, back) => timeMs - back).filter((start) => start % advanceMs === 0)
  })
  return Array.from(new Set(starts), (start) => [start, start + sizeMs - (kind === 'sliding' ? 0 : 1)])
}
