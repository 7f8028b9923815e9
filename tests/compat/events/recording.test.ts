import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { REPOSITORY } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { CLIENTS } from './clients.ts'
import { clientsIn, EVENTS } from './events.ts'
import { RECORDED_VERSIONS, Recording, type RecordingName } from './recording.ts'
import { evidenceOf, recordingsOf } from './references.ts'
import { NOTHING, type Outcome, verdictOf } from './verdict.ts'

const NAMES = Object.keys(RECORDED_VERSIONS) as RecordingName[]

for (const name of NAMES) {
  const { cells } = new Recording(name)

  test(`the recording "${name}" is of version ${RECORDED_VERSIONS[name]}`, () => {
    const versions = [...new Set(cells.map(({ version }) => version))]
    const remedy = `It is of ${versions}. Run: npm run interop -- events --on ${name} --runs 3 --record`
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

test('a cell is recorded once for each version', () => {
  using directory = new TempDirectory('recording')
  const open = () => new Recording('release', directory.path)
  const java = { event: 'kill', client: 'Java' }
  const sarama = { event: 'kill', client: 'sarama' }
  const run = { ...NOTHING, runs: 1, acknowledged: 100 }
  writeFileSync(directory.of('release.ndjson'), JSON.stringify({ ...java, version: '0.1.0', ...run, lost: 1 }))

  open().add([{ ...java, runs: [run, run] }])
  const more = [sarama, java].map((name) => ({ ...name, runs: [{ ...run, stuck: 1 }] }))
  assert.throws(() => open().add(more), /Cannot record "kill: Java" on \S+ a second time/)
  assert.deepEqual(open().cells, [{ ...java, version: RECORDED_VERSIONS.release, ...run, runs: 2, acknowledged: 200 }])
})

test('no recording lets a cell move almost nothing, or lose or double all that needed an acknowledgement', () => {
  const limits = { harmedRunsToFail: 2, racingRunsToFail: 2, losingRunsToFail: 1 }
  for (const event of EVENTS) {
    for (const client of clientsIn(event, CLIENTS)) {
      const expectation = { ...limits, ...evidenceOf(event, client) }
      const faults: Partial<Outcome>[] = [{ acknowledged: 5 }, { doubled: 100 }]
      if (client.mode !== 'acks=0') faults.push({ lost: 100 })
      for (const fault of faults) {
        const run = { ...NOTHING, runs: 1, acknowledged: 100, ...fault }
        const { is } = verdictOf([run, run], expectation)
        assert.equal(is, 'failed', `${event.name}, ${client.name}: ${JSON.stringify(fault)}`)
      }
    }
  }
})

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
