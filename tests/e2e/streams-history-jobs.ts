/**
 * The seeded files of streams-history.test.ts, and a job for each kind of join and window, with the query that gives
 * its results.
 */
import type { Random } from '@ottla/base'
import { formats, TypedTopic } from '@ottla/client'
import {
  average,
  calendar,
  collect,
  count,
  type Duration,
  hopping,
  max,
  type Stream,
  type StreamsApp,
  session,
  sliding,
  tumbling,
  type Windows,
} from '@ottla/streams'

export const HOUR_MS = 3_600_000
const START_MS = Date.UTC(2013, 0, 1)
const HOURS = 600
const AIRPORTS = ['EWR', 'JFK', 'LGA']
export const PARTITIONS = 2

interface Flight {
  readonly id: number
  readonly ms: number
  readonly airport: string
  readonly plane: string | null
  readonly delay: number | null
}
type Reading = Pick<Flight, 'id' | 'ms' | 'airport'>
type Weather = Reading
type Plane = { readonly plane: string; readonly seats: number; readonly airport: string }

export interface Files {
  readonly flights: Flight[]
  /** The flights by airport, and then by time. */
  readonly unsorted: Flight[]
  /** In the same order. */
  readonly weather: Weather[]
  readonly planes: Plane[]
  /** Readings in the order of time, which end before the flights do, and long after them. */
  readonly shorter: Reading[]
  readonly longer: Reading[]
}

export function filesOf(random: Random): Files {
  const airport = (): string => AIRPORTS[Math.max(0, random.below(6) - 3)]!
  const flights: Flight[] = []
  for (let ms = START_MS; ms < START_MS + HOURS * HOUR_MS; ms += 600_000 * random.below(6)) {
    const plane = random.below(20) === 0 ? null : `N${random.below(44)}`
    flights.push({
      id: flights.length,
      ms,
      airport: airport(),
      plane,
      delay: random.below(5) === 0 ? null : random.below(90),
    })
  }
  const readings = AIRPORTS.flatMap((airport) =>
    Array.from({ length: HOURS }, (_, hour) => ({ airport, ms: START_MS + (hour + 2) * HOUR_MS })),
  )
  return {
    flights,
    unsorted: flights.toSorted((a, b) => a.airport.localeCompare(b.airport)),
    weather: readings.filter(() => random.below(10) > 0).map((reading, id) => ({ ...reading, id })),
    planes: Array.from({ length: 40 }, (_, n) => ({
      plane: `N${n}`,
      seats: 50 + random.below(200),
      airport: airport(),
    })),
    shorter: readingsOf(random, HOURS / 2),
    longer: readingsOf(random, HOURS * 3),
  }
}

function readingsOf(random: Random, hours: number): Reading[] {
  const readings: Reading[] = []
  for (let hour = 2; hour < hours; hour += 1 + random.below(12))
    for (const airport of AIRPORTS) readings.push({ id: readings.length, ms: START_MS + hour * HOUR_MS, airport })
  return readings
}

type Placed = { readonly value: object; readonly key?: string | null; readonly partition?: number }

/** The records of each topic. Without keys, one partition gets a tenth of them. */
export function topicsOf({
  flights,
  unsorted,
  weather,
  planes,
  shorter,
  longer,
}: Files): Record<'tables' | 'streams', Record<string, Placed[]>> {
  const skewed = (values: readonly object[]) => values.map((value, at) => ({ value, partition: Number(at % 10 === 0) }))
  const ofSteps = Object.entries({ shorter, longer }).flatMap(([file, values]) =>
    [0, 1, 2].flatMap((step): [string, Placed[]][] => [
      [`${file}-keyed-step${step}`, values.map((value) => ({ value, key: value.airport }))],
      [`${file}-keyless-step${step}`, skewed(values)],
    ]),
  )
  return {
    tables: {
      ...Object.fromEntries(ofSteps),
      planes: skewed(planes),
      weather: skewed(weather),
      'planes-by-plane': planes.map((value) => ({ value, key: value.plane })),
      'weather-in-order': weather.toSorted((a, b) => a.ms - b.ms).map((value) => ({ value, key: value.airport })),
      'weather-by-airport': weather.map((value) => ({ value, key: value.airport })),
    },
    streams: {
      flights: skewed(flights),
      unsorted: unsorted.map((value) => ({ value, partition: 0 })),
      'flights-by-plane': flights.map((value) => ({ value, key: value.plane })),
      'flights-by-airport': flights.map((value) => ({ value, key: value.airport })),
    },
  }
}

export function inputsOf(app: StreamsApp, prefix: string) {
  const topic = <V>(name: string) => new TypedTopic(`${prefix}.${name}`, { value: formats.json<V>() })
  const time = ({ ms }: { ms: number }): number => ms
  return {
    flights: (name = 'flights') => app.stream(topic<Flight>(name), { time }),
    readings: (name = 'weather') => app.stream(topic<Weather>(name), { time }).keyBy(({ airport }) => airport),
    keyedWeather: () => app.table('weather', topic<Weather>('weather-by-airport'), { time, history: '30d' }),
    versions: (name: string, history: Duration) => app.table(name, topic<Weather>(name), { time, history }),
    timedWeather: () => app.table('weather', topic<Weather>('weather-in-order'), { time }),
    planes: () =>
      app
        .stream(topic<Plane>('planes'))
        .keyBy(({ plane }) => plane)
        .toTable('planes'),
    keyedPlanes: () => app.table('planes', topic<Plane>('planes-by-plane')),
    globalPlanes: () => app.globalTable('planes', topic<Plane>('planes-by-plane')),
  }
}

export type Inputs = ReturnType<typeof inputsOf>

export interface Job {
  define(inputs: Inputs): Stream<unknown, unknown[] | null>
  readonly query: string
  /** For each type of `dropped`, the query that counts those records. */
  readonly dropped?: Readonly<Record<string, string>>
  /** Whether a live run would drop records as late. */
  readonly isBatchOnly?: true
  /** Whether only the last result of each key counts. */
  readonly isTable?: true
}

const seats = { combine: (flight: Flight, plane: Plane | null) => [flight.id, plane?.seats] }
const ids = { combine: (flight: Flight | null, weather: Weather | null) => [flight?.id, weather?.id] }
const onPlane = { ...seats, on: ({ plane }: Flight) => plane }
const onAirport = { ...ids, on: ({ airport }: Flight) => airport }
const HISTORY = { history: '30d' } as const
const WITHOUT_PLANE = { skipped: 'select count(*) from flights where plane is null' }
const SEATS = 'select id, seats from flights left join planes using (plane)'
const INNER_SEATS = { query: `${SEATS} where seats is not null`, dropped: WITHOUT_PLANE } as const
const AS_OF = 'select f.id, w.id from flights f asof left join weather w on f.airport = w.airport and f.ms >= w.ms'
const SESSIONS = `(select *, sum(is_new) over (partition by airport order by ms, id) as run from
  (select *, ifnull(ms - lag(ms) over (partition by airport order by ms, id) > ${HOUR_MS}, true)::int as is_new from flights))`

/** `rows` has each flight with the `start` of each of its windows. */
function windowed(windows: Windows, rows: string, topic = 'flights'): Job {
  const delayOf = ({ delay }: Flight) => delay
  return {
    define: ({ flights }) =>
      flights(topic)
        .groupBy(({ airport }) => airport)
        .window(windows)
        .aggregate('delays', {
          n: count(),
          mean: average(delayOf, { skipNulls: true }),
          most: max(delayOf, { skipNulls: true }),
        })
        .final()
        .map(({ start, value }, { key }) => [key, start, value.n, value.mean, value.most]),
    query: `select airport, start, count(*), sum(delay) / nullif(count(delay), 0), max(delay) from (${rows}) group by all`,
  }
}

function paired(method: 'join' | 'leftJoin' | 'outerJoin', kind: string): Job {
  return {
    define: ({ flights, readings }) =>
      flights()
        .keyBy(({ airport }) => airport)
        [method as 'outerJoin']('near', readings(), { ...ids, within: '20m', grace: '30d' }),
    query: `select f.id, w.id from flights f ${kind} join weather w on f.airport = w.airport and abs(f.ms - w.ms) <= 1200000`,
  }
}

export const JOBS: Readonly<Record<string, Job>> = {
  'table by key': {
    define: ({ flights, keyedPlanes }) => flights('flights-by-plane').join('seats', keyedPlanes(), seats),
    ...INNER_SEATS,
  },
  'table with on': {
    define: ({ flights, keyedPlanes }) => flights().leftJoin('seats', keyedPlanes(), onPlane),
    query: SEATS,
  },
  'keyless table by key': {
    define: ({ flights, planes }) => flights('flights-by-plane').join('seats', planes(), seats),
    ...INNER_SEATS,
  },
  'keyless table with on': {
    define: ({ flights, planes }) => flights().join('seats', planes(), onPlane),
    ...INNER_SEATS,
  },
  'changing table by key': {
    define: ({ flights, timedWeather }) => flights('flights-by-airport').leftJoin('at', timedWeather(), ids),
    query: AS_OF,
  },
  'changing table with on': {
    define: ({ flights, timedWeather }) => flights('unsorted').leftJoin('at', timedWeather(), onAirport),
    query: AS_OF,
  },
  'changing table after a repartition': {
    define: ({ flights, readings }) =>
      flights()
        .keyBy(({ airport }) => airport)
        .leftJoin('at', readings().toTable('weather'), ids),
    query: AS_OF,
  },
  'global table': {
    define: ({ flights, globalPlanes }) => flights().leftJoin('seats', globalPlanes(), onPlane),
    query: SEATS,
  },
  'history by key': {
    define: ({ flights, keyedWeather }) => flights('flights-by-airport').leftJoin('at', keyedWeather(), ids),
    query: AS_OF,
  },
  'history with on': {
    define: ({ flights, keyedWeather }) => flights().leftJoin('at', keyedWeather(), onAirport),
    query: AS_OF,
  },
  'keyless history by key': {
    define: ({ flights, readings }) =>
      flights('flights-by-airport').leftJoin('at', readings().toTable('weather', HISTORY), ids),
    query: AS_OF,
  },
  'keyless history with on': {
    define: ({ flights, readings }) => flights().leftJoin('at', readings().toTable('weather', HISTORY), onAirport),
    query: AS_OF,
  },
  'inner join of streams': paired('join', 'inner'),
  'left join of streams': paired('leftJoin', 'left'),
  'outer join of streams': paired('outerJoin', 'full'),
  'two tables': {
    define: ({ flights, planes }) =>
      flights()
        .groupBy(({ plane }) => plane)
        .count('counts')
        .join('both', planes(), { combine: (n, plane) => [plane.plane, n] })
        .updates(),
    query: 'select plane, count(*) from flights join planes using (plane) group by all',
    dropped: WITHOUT_PLANE,
    isTable: true,
  },
  'foreign key': {
    define: ({ flights, planes }) =>
      flights()
        .keyBy(({ id }) => id)
        .toTable('flights')
        .leftJoin('seats', planes(), onPlane)
        .updates(),
    query: SEATS,
    isTable: true,
  },
  tumbling: windowed(tumbling('1h', { grace: 0 }), `select *, ms - ms % ${HOUR_MS} as start from flights`),
  'tumbling out of order': {
    ...windowed(tumbling('1h', { grace: 0 }), `select *, ms - ms % ${HOUR_MS} as start from flights`, 'unsorted'),
    isBatchOnly: true,
  },
  hopping: windowed(
    hopping('3h', { advance: '1h', grace: 0 }),
    `select *, (ms // ${HOUR_MS} - range) * ${HOUR_MS} as start from flights, range(3)`,
  ),
  calendar: windowed(
    calendar('week', { timeZone: 'UTC', grace: 0 }),
    `select *, epoch_ms(date_trunc('week', epoch_ms(ms))) as start from flights`,
  ),
  sliding: windowed(
    sliding('1h', { grace: 0 }),
    `from flights join (select distinct airport, unnest([ms - ${HOUR_MS}, ms + 1]) as start from flights) using (airport)
     where ms between start and start + ${HOUR_MS}`,
  ),
  sessions: windowed(
    session('1h', { grace: 0 }),
    `select *, min(ms) over (partition by airport, run) as start from ${SESSIONS}`,
  ),
  'sessions that exceed a record together': {
    define: ({ flights }) =>
      flights()
        .groupBy(({ airport }) => airport)
        .window(session('1h', { grace: '30d' }))
        .aggregate(
          'reports',
          collect(({ id }: Flight) => String(id).padEnd(2500)),
        )
        .final()
        .map(({ start, end, value }, { key }) => [key, start, end, value.reduce((sum, id) => sum + Number(id), 0)]),
    query: `select airport, min(ms), max(ms), sum(id) from ${SESSIONS} group by airport, run`,
  },
}
