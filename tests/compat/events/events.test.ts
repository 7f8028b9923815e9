/** The part of the table that needs only npm's and Debian's packages. `npm run interop -- events` runs all of it. */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { OTTLA } from '../../support/processes.ts'
import { PACKAGED_CLIENTS } from './clients.ts'
import { EVENTS } from './events.ts'
import { Lane } from './lane.ts'
import { cellText, runRow } from './table.ts'

/** A busy machine must not fail a test, so a cell gets more runs than in the command. */
const limits = { harmedRunsToFail: 3, racingRunsToFail: 6, losingRunsToFail: 3, acceptsRelapses: true } as const
/** Whether the other readers see an error in a restart depends on the machine's load. */
const clients = PACKAGED_CLIENTS.filter(({ role, name }) => role === 'sender' || name.startsWith('Ottla'))
const events = EVENTS.filter(({ disk }) => disk === undefined)

const tools = await needs('etcd-server', 'gcc', 'python3-confluent-kafka', 'python3-kafka')
// Each directory of a cluster has an exit handler.
process.setMaxListeners(0)

describe('real clients suffer no harm that Kafka or the baseline spares them', {
  ...tools,
  concurrency: true,
}, () => {
  for (const lane of Lane.allOf(events, { ottla: OTTLA })) {
    describe(lane.name, { concurrency: 1 }, () => {
      after(() => lane[Symbol.asyncDispose]())

      for (const event of lane.events) {
        test(event.name, async (t) => {
          const cells = await runRow(lane, event, { clients, limits })
          for (const cell of cells) if (cell.runs.length > 1) t.diagnostic(cellText(cell))
          assert.deepEqual(cells.filter(({ verdict }) => verdict.is !== 'passed').map(cellText), [])
        })
      }
    })
  }
})
