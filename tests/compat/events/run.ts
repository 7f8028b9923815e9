/**
 * `npm run interop -- events` runs real producers through ordinary events on three brokers. tests/README.md describes
 * it.
 */
import { parseArgs } from 'node:util'
import { VERSION } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import type { System } from './cluster.ts'
import { EVENTS } from './events.ts'
import { PRODUCERS } from './producers.ts'
import { Recording, type RecordingName } from './recording.ts'
import { cellText, type Lane, lanesOf, runRow } from './table.ts'
import { sumOf } from './verdict.ts'

const release = releases().at(-1)!
const TARGETS: Record<RecordingName, () => Promise<{ system: System; version: string }>> = {
  kafka: async () => ({ system: 'kafka', version: KAFKA_VERSION }),
  release: async () => ({ system: { ottla: await commandOf(release.commit) }, version: release.name }),
  ottla: async () => ({ system: { ottla: OTTLA }, version: VERSION }),
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    on: { type: 'string', default: 'ottla' },
    client: { type: 'string', multiple: true, default: [] },
    runs: { type: 'string', default: '1' },
    record: { type: 'boolean', default: false },
  },
})
if (!Object.hasOwn(TARGETS, values.on)) throw new Error(`Invalid --on "${values.on}": expected ottla, kafka or release`)
if (!/^[1-9]\d*$/.test(values.runs)) throw new Error(`Invalid --runs "${values.runs}": expected a positive integer`)
const target = values.on as RecordingName
const events = select(EVENTS, positionals)
const producers = select(PRODUCERS, values.client)
const isJudged = target === 'ottla' || (target === 'release' && !values.record)

// Exit handlers kill the processes and remove their directories.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
for (const { program } of producers) await program()
const { system, version } = await TARGETS[target]()
const failures: string[] = []
await Promise.all(lanesOf(events).map(runLane))
if (isJudged)
  console.log([`${failures.length} of ${events.length * producers.length} cells failed`, ...failures].join('\n'))
if (failures.length > 0) process.exitCode = 1

async function runLane(lane: Lane): Promise<void> {
  await using cluster = await lane.start(system)
  for (const event of lane.events) {
    const startMs = systemClock.monotonicMs()
    const cells = await runRow(cluster, event, { producers, runsMin: Number(values.runs), isJudged })
    const seconds = Math.round((systemClock.monotonicMs() - startMs) / 1000)
    console.log([`${event.name} (${seconds} s)`, ...cells.map(cellText)].join('\n  '))
    for (const cell of cells) if (cell.verdict.is === 'failed') failures.push(`${event.name}, ${cellText(cell)}`)
    if (values.record)
      new Recording(target).save(
        cells.map(({ event, producer, runs }) => ({ event, producer, version, ...sumOf(runs) })),
      )
  }
}

/** Returns the items whose names contain one of the words, or all if there is no word. */
function select<T extends { readonly name: string }>(all: readonly T[], words: readonly string[]): readonly T[] {
  const matches = ({ name }: T, word: string): boolean => name.toLowerCase().includes(word.toLowerCase())
  const unknown = words.find((word) => !all.some((one) => matches(one, word)))
  if (unknown !== undefined) throw new Error(`Cannot find "${unknown}" in: ${all.map(({ name }) => name).join(', ')}`)
  return all.filter((one) => words.length === 0 || words.some((word) => matches(one, word)))
}
