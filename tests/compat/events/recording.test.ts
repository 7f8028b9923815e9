import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { REPOSITORY } from '../../support/processes.ts'
import { type ClusterEvent, EVENTS } from './events.ts'
import { PRODUCERS } from './producers.ts'
import { Recording } from './recording.ts'
import { HARMS, type Harm, racesIn, sumOf } from './verdict.ts'

const KAFKA = new Recording('kafka')
const COLUMNS = [KAFKA, new Recording('ottla')]

function rowOf(recording: Recording, event: ClusterEvent) {
  return PRODUCERS.map(({ name, races }) => ({ ...recording.get({ event: event.name, producer: name }), races }))
}

/** Leaves out the harm that a producer does without any event, and the failures that the event asks for. */
function harmedIn(recording: Recording, { event, harm }: { event: ClusterEvent; harm: Harm }): string {
  if (harm === 'failed' && event.failsRecords) return ''
  const cells = rowOf(recording, event).filter((cell) => cell[harm] > 0 && !racesIn('none', cell.races).includes(harm))
  return cells.map((cell) => (harm === 'stuck' ? cell.producer : `${cell.producer} (${cell[harm]})`)).join(', ')
}

function manualRowsOf(event: ClusterEvent): string[][] {
  const totals = COLUMNS.map((recording) => sumOf(rowOf(recording, event)).acknowledged.toLocaleString('en-US'))
  const harms = HARMS.flatMap((harm) => {
    const texts = COLUMNS.map((recording) => harmedIn(recording, { event, harm }))
    return texts.some(Boolean) ? [['', harm, ...texts.map((text) => text || 'none')]] : []
  })
  return [[`\`${event.name}\``, 'acknowledged', ...totals], ...harms]
}

test('both references have acknowledged records in every cell', () => {
  for (const recording of [KAFKA, new Recording('release')]) {
    const empty = EVENTS.flatMap((event) => rowOf(recording, event)).filter(({ acknowledged }) => acknowledged === 0)
    assert.deepEqual(empty, [])
  }
})

test('the manual shows the recorded outcomes, and UPDATE_MANUAL=1 rewrites its table', () => {
  const path = `${REPOSITORY}docs/reference/tested-clients.md`
  const page = readFileSync(path, 'utf8')
  const head = ['event', 'records', `Kafka ${rowOf(KAFKA, EVENTS[0]!)[0]!.version}`, 'Ottla']
  const rows = [head, head.map(() => '---'), ...EVENTS.flatMap(manualRowsOf)]
  const table = rows.map((cells) => `| ${cells.join(' | ')} |\n`.replace('|  |', '| |')).join('')
  const [shown] = /^\| event \| records .*\n(\|.*\n)*/m.exec(page)!
  if (process.env['UPDATE_MANUAL'] === '1') writeFileSync(path, page.replace(shown, table))
  else assert.equal(shown, table)
})
