/**
 * Measures `ottla/streams` and Kafka Streams on the same input, and compares their results. tests/README.md describes
 * the method.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { CLOSING_EVENT_COUNT, generateEvents } from './events.ts'
import { commandOf, SYSTEMS, type System } from './instance.ts'
import { type Measured, measureQuery, measureRecovery, provideTopic } from './measurements.ts'
import { QUERIES, type QueryName } from './queries.ts'

const PIECES = [...(Object.keys(QUERIES) as QueryName[]), 'state'] as const
/** The events have old timestamps, which retention would otherwise delete. */
const BROKER_SETTINGS = ['log.retention.ms=-1', 'group.initial.rebalance.delay.ms=0']

/** A line of results.jsonl. */
interface QueryResult extends Measured {
  readonly query: QueryName
  readonly system: System
  readonly input: string
  readonly commitMs: number
  readonly digest: string
}

function chosen<Name extends string>(names: readonly string[], known: readonly Name[]): readonly Name[] {
  const unknown = names.find((name) => !known.includes(name as Name))
  if (unknown !== undefined) throw new Error(`There is no "${unknown}". Choose from ${known.join(', ')}`)
  return names.length === 0 ? known : (names as Name[])
}

function integer(option: 'events' | 'keys' | 'commit-ms', least: number): number {
  const number = Number(values[option])
  if (Number.isSafeInteger(number) && number >= least) return number
  throw new Error(`--${option} must be an integer of at least ${least}, not "${values[option]}"`)
}

function formatStats({ wallSeconds, cpuSeconds, peakBytes }: Measured): string {
  const seconds = (value: number): string => value.toFixed(1).padStart(6)
  return `${seconds(wallSeconds)} s ${seconds(cpuSeconds)} CPU s ${String(Math.round(peakBytes / 2 ** 20)).padStart(5)} MiB`
}

/** Prints and saves a result, and compares it with earlier results for the same query and input. */
function report(result: QueryResult): void {
  const file = join(directory, 'results.jsonl')
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : []
  const earlier = lines
    .map((line) => JSON.parse(line) as QueryResult)
    .filter(({ query, input }) => query === result.query && input === result.input)
  appendFileSync(file, `${JSON.stringify(result)}\n`)
  const { query, system, cpuSeconds, digest } = result
  const rate = Math.round(eventCount / cpuSeconds).toLocaleString('en-US')
  console.log(`${query.padEnd(9)}${system} ${formatStats(result)} ${rate.padStart(9)} events per CPU s; ${digest}`)
  const different = earlier.find((one) => one.digest !== digest)
  const other = earlier.findLast((one) => one.system !== system && one.commitMs === result.commitMs)
  if (different !== undefined) {
    console.log(`${query.padEnd(9)}FAILED: an earlier run of ${different.system} had ${different.digest}`)
    process.exitCode = 1
  } else if (other !== undefined) {
    const ratio = system === 'ottla' ? other.cpuSeconds / cpuSeconds : cpuSeconds / other.cpuSeconds
    console.log(`${query.padEnd(9)}equal results; Ottla has ${ratio.toFixed(2)} times the rate of Kafka Streams`)
  }
}

const { values, positionals } = parseArgs({
  options: {
    systems: { type: 'string', default: SYSTEMS.join() },
    events: { type: 'string', default: '10000000' },
    keys: { type: 'string', default: '1000000' },
    'commit-ms': { type: 'string', default: '1000' },
    seed: { type: 'string', default: '1' },
    directory: { type: 'string' },
  },
  allowPositionals: true,
})
const [pieces, systems] = [chosen(positionals, PIECES), chosen(values.systems.split(','), SYSTEMS)]
const [eventCount, keyCount, commitMs] = [integer('events', 1), integer('keys', 3), integer('commit-ms', 1)]
const directory = values.directory ?? new TempDirectory('nexmark').path
mkdirSync(directory, { recursive: true })

// The exit handlers kill the child processes and remove the temporary directories.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const commands = await Promise.all(systems.map(commandOf))
const args = BROKER_SETTINGS.flatMap((setting) => ['--set', setting])
await using broker = await BrokerProcess.start({ dataDir: join(directory, 'broker'), args })
await using kafka = new Kafka({ brokers: broker.bootstrap })
const input = `events-${eventCount}-${values.seed}`
if (pieces.some((piece) => piece !== 'state')) {
  const records = generateEvents(eventCount, values.seed)
  await provideTopic(kafka, { name: input, count: eventCount + CLOSING_EVENT_COUNT, records })
}
for (const piece of pieces) {
  for (const [index, system] of systems.entries()) {
    const setting = { kafka, brokers: broker.bootstrap, command: commands[index]! }
    if (piece === 'state') {
      for (const [name, measured] of Object.entries(await measureRecovery(setting, keyCount))) {
        console.log(`${name.padEnd(9)}${system} ${formatStats(measured)}; ${keyCount.toLocaleString('en-US')} keys`)
      }
    } else {
      const run = { query: piece, input, commitMs }
      report({ ...run, system, ...(await measureQuery(setting, run)) })
    }
  }
}
