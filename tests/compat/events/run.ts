/**
 * `npm run interop -- events` runs real clients through ordinary events on three brokers. tests/README.md describes
 * it.
 */
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { systemClock } from '@ottla/base/time'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { CLIENTS, type TestedClient } from './clients.ts'
import type { System } from './cluster.ts'
import { type ClusterEvent, clientsIn, EVENTS } from './events.ts'
import { Lane } from './lane.ts'
import { RECORDED_VERSIONS, Recording, type RecordingName } from './recording.ts'
import { recordingsOf } from './references.ts'
import { type Cell, cellText, runRow } from './table.ts'

const LIMITS = { harmedRunsToFail: 2, racingRunsToFail: 2, losingRunsToFail: 1 }

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    on: { type: 'string', default: 'ottla' },
    client: { type: 'string', multiple: true, default: [] },
    runs: { type: 'string', default: '1' },
    record: { type: 'boolean', default: false },
  },
})
if (values.on !== 'ottla' && !Object.hasOwn(RECORDED_VERSIONS, values.on))
  throw new Error(`Invalid --on "${values.on}": expected ottla, kafka, release, baseline or disks`)
if (!/^[1-9]\d*$/.test(values.runs)) throw new Error(`Invalid --runs "${values.runs}": expected a positive integer`)
const reference = values.on === 'ottla' ? null : (values.on as RecordingName)
const clients = select(CLIENTS, values.client)
const selected = select(EVENTS, positionals).filter((event) => clientsIn(event, clients).length > 0)
if (selected.length === 0) throw new Error('Cannot run these events: none of these clients takes part in them')
const referenced = selected.filter((event) => !values.record || recordingsOf(event).some((name) => name === reference))
if (referenced.length === 0) throw new Error(`Cannot record these events: "${values.on}" is not their reference`)
const recording = values.record ? new Recording(reference!) : null
const events = referenced.filter((event) => clientsToRun(event).length > 0)
if (events.length === 0)
  throw new Error(`Cannot record these cells on "${values.on}" again: their number of runs is final (tests/README.md)`)
const limits = values.record || reference === 'kafka' ? null : LIMITS

// Exit handlers kill the processes and remove their directories.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
for (const { program } of clients) await program()
const lanes = Lane.allOf(events, await systemOf(reference))
const failures: string[] = []
let passed = 0
await Promise.all(Array.from({ length: availableParallelism() }, runLanes))
console.log(
  [`${passed} cells ${limits === null ? 'ran' : 'passed'}, ${failures.length} failures`, ...failures].join('\n'),
)
if (failures.length > 0) process.exitCode = 1

/** A recording gets only the cells that it lacks, so an interrupted one can be continued. */
function clientsToRun(event: ClusterEvent): TestedClient[] {
  return clientsIn(event, clients).filter(({ name }) => !recording?.has({ event: event.name, client: name }))
}

async function systemOf(name: RecordingName | null): Promise<System> {
  if (name === null) return { ottla: OTTLA }
  if (name === 'kafka') return name
  return { ottla: await commandOf(releases().find((one) => one.name === RECORDED_VERSIONS[name])!.commit) }
}

async function runLanes(): Promise<void> {
  while (lanes.length > 0) {
    await using lane = lanes.shift()!
    for (const event of lane.events) {
      await runEvent(lane, event).catch((error: unknown) => {
        console.error(event.name, error)
        failures.push(`${event.name} did not complete: ${error}`)
      })
    }
  }
}

async function runEvent(lane: Lane, event: ClusterEvent): Promise<void> {
  const startMs = systemClock.monotonicMs()
  const print = (title: string, cells: readonly Cell[]): void => {
    const seconds = Math.round((systemClock.monotonicMs() - startMs) / 1000)
    console.log([`${title} (${seconds} s)`, ...cells.map(cellText)].join('\n  '))
  }
  const onRepeat = (open: readonly Cell[]): void => print(`${event.name}, to be repeated`, open)
  const cells = await runRow(lane, event, {
    clients: clientsToRun(event),
    limits,
    runsMin: Number(values.runs),
    onRepeat,
  })
  print(event.name, cells)
  for (const cell of cells) {
    if (cell.verdict.is === 'failed') failures.push(`${event.name}, ${cellText(cell)}`)
    else passed++
  }
  recording?.add(cells)
}

/** Returns the items whose names match one of the regular expressions, or all if there is none. */
function select<T extends { readonly name: string }>(all: readonly T[], words: readonly string[]): readonly T[] {
  const matches = ({ name }: T, word: string): boolean => new RegExp(word, 'i').test(name)
  const unknown = words.find((word) => !all.some((one) => matches(one, word)))
  if (unknown !== undefined) throw new Error(`Cannot find "${unknown}" in: ${all.map(({ name }) => name).join(', ')}`)
  return all.filter((one) => words.length === 0 || words.some((word) => matches(one, word)))
}
