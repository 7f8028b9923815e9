/**
 * Measures a batch job of each stateful operator over backlogs of several sizes, each in a process of its own. It fails
 * if a record of the last backlog costs over 1.5 times the CPU time of one of the first.
 *
 * The events have no keys, and one of their two partitions has a tenth of them.
 */
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { formats, TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { calendar, hopping, type Stream, StreamsApp, session, sliding, tumbling, type Windows } from '@ottla/streams'
import { BrokerProcess } from '../../support/broker-process.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const GROWTH_MAX = 1.5
const PLACES = 100
const STEP_MS = 10_000
const JOB_MS_MAX = 900_000
const BATCH_RECORDS = 10_000

/** Each `user` has ten events, so the users grow with the backlog. */
type Event = { readonly ms: number; readonly place: string; readonly user: number }
/** `rows` is a second topic, with a tenth as many events. */
type Define = (events: Stream<unknown, Event>, rows: () => Stream<unknown, Event>) => Stream<unknown, unknown>

const place = (event: Event): string => event.place
const user = (event: Event): number => event.user
const combine = (): number => 1
const counting =
  (windows: Windows): Define =>
  (events) =>
    events.groupBy(place).window(windows).count('it').final()

const OPERATORS: Readonly<Record<string, Define>> = {
  count: (events) => events.groupBy(user).count('it').updates(),
  distinct: (events) => events.distinct('it', { by: user, ttl: '1d' }),
  tumbling: counting(tumbling('1h', { grace: 0 })),
  hopping: counting(hopping('1d', { advance: '6h', grace: 0 })),
  calendar: counting(calendar('day', { timeZone: 'America/New_York', grace: 0 })),
  sliding: counting(sliding('10m', { grace: 0 })),
  session: counting(session('30m', { grace: 0 })),
  'session-long-grace': counting(session('30m', { grace: '365d' })),
  process: (events) =>
    events.keyBy(place).process('it', {
      onRecord: (_, { timers }) => void timers.after('1h'),
      onTimer: ({ emit }) => emit(null as never),
    }),
  'grouped-table': (events) => events.keyBy(user).toTable('users').groupBy(place).count('it').updates(),
  'table-join': (events, rows) =>
    events.join('it', rows().keyBy(user).toTable('rows'), { on: user, loadTableFirst: true, combine }),
  'changing-table-join': (events, rows) =>
    events.leftJoin('it', rows().keyBy(place).toTable('rows'), { on: place, combine }),
  'history-join': (events, rows) =>
    events.join('it', rows().keyBy(place).toTable('rows', { history: '1d' }), { on: place, combine }),
  'stream-join': (events, rows) =>
    events.keyBy(place).leftJoin('it', rows().keyBy(place), { within: '1h', grace: 0, combine }),
  'two-tables': (events, rows) =>
    events.keyBy(user).toTable('users').join('it', rows().keyBy(user).toTable('rows'), { combine }).updates(),
  'foreign-key': (events, rows) =>
    events
      .keyBy(user)
      .toTable('users')
      .join('it', rows().keyBy(user).toTable('rows'), { on: (event) => event.user >> 1, combine })
      .updates(),
}

async function load(
  kafka: Kafka,
  { name, count, every }: { name: string; count: number; every: number },
): Promise<void> {
  await (await kafka.admin()).createTopics([{ name, partitions: 2 }])
  const producer = await kafka.producer()
  const random = seededRandom(name)
  for (let from = 0; from < count / every; from += BATCH_RECORDS) {
    const records = Array.from({ length: Math.min(BATCH_RECORDS, count / every - from) }, (_, at) => {
      const n = (from + at) * every
      const event: Event = {
        ms: Date.UTC(2013, 0, 1) + n * STEP_MS,
        place: `P${random.below(PLACES)}`,
        user: Math.floor(n / 10),
      }
      return { partition: Number(random.below(10) === 0), value: JSON.stringify(event) }
    })
    await producer.sendBatch(name, records)
  }
}

/** Prints the CPU time without that of loading the modules. */
async function runJob(operator: string, { brokers, count }: { brokers: string; count: number }): Promise<void> {
  using directory = new TempDirectory('streams-backlog')
  await using kafka = new Kafka({ brokers })
  const app = new StreamsApp({ id: `${operator}-${count}` })
  const input = (name: string) =>
    app.stream(new TypedTopic(`${name}-${count}`, { value: formats.json<Event>() }), { time: ({ ms }) => ms })
  let results = 0
  OPERATORS[operator]!(input('events'), () => input('rows')).forEach(() => void results++)
  const before = process.cpuUsage()
  const { dropped } = await app.run({
    kafka,
    stateDirectory: directory.path,
    until: 'end',
    transactionTimeoutMs: 60_000,
  })
  if (dropped.length > 0 || results === 0) throw new Error(`${results} results, and dropped ${JSON.stringify(dropped)}`)
  const used = process.cpuUsage(before)
  console.log(
    JSON.stringify({ seconds: (used.user + used.system) / 1e6, mebibytes: process.resourceUsage().maxRSS >> 10 }),
  )
}

async function measure(operators: readonly string[], counts: readonly number[]): Promise<void> {
  using directory = new TempDirectory('streams-backlog')
  const args = ['--set', 'group.initial.rebalance.delay.ms=0']
  await using broker = await BrokerProcess.start({ dataDir: directory.path, args })
  await using kafka = new Kafka({ brokers: broker.bootstrap })
  for (const count of counts) {
    await load(kafka, { name: `events-${count}`, count, every: 1 })
    await load(kafka, { name: `rows-${count}`, count, every: 10 })
  }
  console.log(`| operator | ${counts.map((count) => `CPU s, ${count} | peak MiB`).join(' | ')} | ratio |`)
  for (const operator of operators) {
    const costs: { seconds: number; mebibytes: number }[] = []
    for (const count of counts) {
      const job = [import.meta.filename, operator, '--records', `${count}`, '--job-on', broker.bootstrap]
      costs.push(
        JSON.parse(
          (await succeed(process.execPath, [...process.execArgv, ...job], { timeoutMs: JOB_MS_MAX })).output.toString(),
        ),
      )
    }
    const ratio = costs.at(-1)!.seconds / costs[0]!.seconds
    const cells = costs.map(({ seconds, mebibytes }) => `${seconds.toFixed(1)} | ${mebibytes}`)
    console.log(`| ${operator} | ${cells.join(' | ')} | ${ratio.toFixed(1)} |`)
    if (ratio > (GROWTH_MAX * counts.at(-1)!) / counts[0]!) process.exitCode = 1
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { records: { type: 'string', default: '300000,3000000' }, 'job-on': { type: 'string' } },
})
const counts = values.records.split(',').map(Number)
const unknown = positionals.find((name) => !Object.hasOwn(OPERATORS, name))
if (unknown !== undefined)
  throw new Error(`Unknown operator "${unknown}": choose from ${Object.keys(OPERATORS).join(', ')}`)
if (values['job-on'] !== undefined) await runJob(positionals[0]!, { brokers: values['job-on'], count: counts[0]! })
else await measure(positionals.length > 0 ? positionals : Object.keys(OPERATORS), counts)
