import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { REPOSITORY } from '../../support/processes.ts'
import { CLIENTS } from './clients.ts'
import { clientsIn, EVENTS } from './events.ts'
import { RECORDED_VERSIONS, Recording, type RecordingName } from './recording.ts'
import { recordingsOf } from './references.ts'

const NAMES = Object.keys(RECORDED_VERSIONS) as RecordingName[]

for (const name of NAMES) {
  const { cells } = new Recording(name)

  test(`the recording "${name}" is of version ${RECORDED_VERSIONS[name]}`, () => {
    const versions = [...new Set(cells.map(({ version }) => version))]
    const remedy = `It is of ${versions}. Run: npm run interop -- events --on ${name} --record`
    assert.deepEqual(versions, [RECORDED_VERSIONS[name]], remedy)
  })

  test(`the recording "${name}" has exactly the cells of its events, each with acknowledged records`, () => {
    const wanted = EVENTS.filter((event) => recordingsOf(event).includes(name)).flatMap((event) =>
      clientsIn(event, CLIENTS).map((client) => `${event.name}: ${client.name}`),
    )
    assert.deepEqual(cells.map(({ event, client }) => `${event}: ${client}`).toSorted(), wanted.toSorted())
    assert.deepEqual(
      cells.filter(({ acknowledged }) => acknowledged === 0),
      [],
    )
  })
}

test('the manual calls a producer safe if and only if no recording has wrong data from it', () => {
  const page = readFileSync(`${REPOSITORY}docs/reference/tested-clients.md`, 'utf8')
  const rows = page.match(/(?<=^\| ).*(?= \| It is safe \|)/gm)!
  const wrong = NAMES.flatMap((name) => new Recording(name).cells).filter(
    (one) => one.lost + one.doubled + one.reordered > 0,
  )
  const producers = CLIENTS.filter(({ mode }) => mode === 'defaults').map(({ name }) => name)
  assert.deepEqual(
    producers.filter((name) => rows.some((row) => row.startsWith(name))),
    producers.filter((name) => !wrong.some(({ client }) => client === name)),
  )
})
