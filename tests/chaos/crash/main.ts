/**
 * Repeatedly kills a broker under load with SIGKILL. After each restart, checks that no record acknowledged with
 * acks=all is missing, that no record of an idempotent producer is duplicated, and that offsets have no gaps.
 *
 * Usage: npm run interop -- crash [--kills N] [--seed TEXT] [--producers raw,confluent] [--partitions N] [--up-ms N]
 * [--power]
 *                                 [--set NAME=VALUE …] [--keep]
 * The exit code is 0 if all guarantees held. Each producer writes to --partitions partitions, and each broker runs for
 * at most --up-ms. To exercise the journal on any disk, use many partitions and an uptime of several seconds, so that
 * the journal files fill up. With --power, each kill also drops unsynced data; this needs a C compiler. --keep
 * preserves the data directory.
 */
import { parseArgs } from 'node:util'
import { needs } from '../../support/debian.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { type CrashSummary, crashRun, PARTITIONS_DEFAULT, UP_MS_MAX_DEFAULT } from './crash-run.ts'

const KILLS_DEFAULT = 200
const REPORT_KILLS = 20
/** Fewer kills may all come between an fsync and the next write. */
const POWER_KILLS_MIN = 100
const PRODUCERS = ['raw', 'confluent'] as const
type ProducerName = (typeof PRODUCERS)[number]

const { values } = parseArgs({
  options: {
    kills: { type: 'string', default: String(KILLS_DEFAULT) },
    seed: { type: 'string', default: 'crash' },
    producers: { type: 'string', default: PRODUCERS.join(',') },
    partitions: { type: 'string', default: String(PARTITIONS_DEFAULT) },
    'up-ms': { type: 'string', default: String(UP_MS_MAX_DEFAULT) },
    power: { type: 'boolean', default: false },
    set: { type: 'string', multiple: true, default: [] },
    keep: { type: 'boolean', default: false },
  },
})

const kills = countOf('kills')
const partitions = countOf('partitions')
const upMsMax = countOf('up-ms')
const producers = values.producers.split(',').map(producerNamed)
if (producers.includes('confluent')) {
  const { skip } = await needs('python3-confluent-kafka')
  if (skip !== undefined) throw new Error(`Cannot run librdkafka: ${skip}; or choose --producers raw`)
}

let nextReport = REPORT_KILLS
const directory = new TempDirectory('crash', { keep: values.keep })
process.stdout.write(`seed "${values.seed}", data in ${directory.path}\n`)
try {
  const summary = await crashRun({
    dataDir: directory.of('data'),
    kills,
    seed: values.seed,
    producers,
    partitions,
    upMsMax,
    settings: values.set,
    losesPower: values.power,
    report: progress,
  })
  const { acknowledged, bytesLost } = summary
  for (const [name, count] of Object.entries(acknowledged)) assertAtLeast(kills, { [`records of ${name}`]: count })
  if (values.power && kills >= POWER_KILLS_MIN) assertAtLeast(1, { 'unsynced bytes dropped': bytesLost })
  process.stdout.write(`\nall guarantees held: ${described(summary)}\n`)
} finally {
  if (!values.keep) directory[Symbol.dispose]()
}

function countOf(name: 'kills' | 'partitions' | 'up-ms'): number {
  const count = Number(values[name])
  if (Number.isSafeInteger(count) && count >= 1) return count
  throw new Error(`Cannot use --${name} ${values[name]}: it needs a whole number`)
}

function producerNamed(text: string): ProducerName {
  const name = PRODUCERS.find((known) => known === text)
  if (name === undefined)
    throw new Error(`Cannot use --producers ${values.producers}: there are ${PRODUCERS.join(' and ')}`)
  return name
}

function progress(summary: CrashSummary): void {
  if (process.stdout.isTTY) process.stdout.write(`\r${described(summary)}`)
  else if (summary.kills >= nextReport) {
    nextReport += REPORT_KILLS
    process.stdout.write(`${described(summary)}\n`)
  }
}

function described(summary: CrashSummary): string {
  const { kills, killsWhileStarting, killsWithJournal, killsAfterTurn, bytesLost, acknowledged } = summary
  const moments = `${killsWhileStarting} while starting, ${killsWithJournal} with a journal, ${killsAfterTurn} after its first file`
  const counts = Object.entries(acknowledged).map(([name, count]) => `${count} of ${name}`)
  return `${kills} kills (${moments}), ${bytesLost} bytes lost, acknowledged records: ${counts.join(', ')}`
}
