/** The part of the table that needs only npm's and Debian's packages. `npm run interop -- events` runs all of it. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { OTTLA } from '../../support/processes.ts'
import type { Cluster } from './cluster.ts'
import { EVENTS } from './events.ts'
import { PACKAGED_PRODUCERS } from './producers.ts'
import { cellText, lanesOf, runRow } from './table.ts'

const tools = await needs('etcd-server', 'gcc', 'python3-confluent-kafka', 'python3-kafka')
// Each directory of a cluster has an exit handler.
process.setMaxListeners(0)

describe('real producers suffer no harm that Kafka or the last release spares them', {
  ...tools,
  concurrency: true,
}, () => {
  for (const lane of lanesOf(EVENTS.filter(({ isLong }) => !isLong))) {
    describe(lane.name, { concurrency: 1 }, () => {
      let cluster: Cluster | undefined
      before(async () => {
        cluster = await lane.start({ ottla: OTTLA })
      })
      after(() => cluster?.[Symbol.asyncDispose]())

      for (const event of lane.events) {
        test(event.name, async (t) => {
          // A busy machine must not fail a test, so a cell gets one more run than in the command.
          const cells = await runRow(cluster!, event, { producers: PACKAGED_PRODUCERS, harmedRunsToFail: 3 })
          for (const cell of cells) if (cell.runs.length > 1) t.diagnostic(cellText(cell))
          assert.deepEqual(cells.filter(({ verdict }) => verdict.is !== 'passed').map(cellText), [])
        })
      }
    })
  }
})
