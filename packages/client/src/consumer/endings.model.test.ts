/** Runs the cells of testing/endings-model.ts: a seventh of them by default, and all in a long run. The cells of an ending share a broker. */
import { test } from 'node:test'
import { eachSeed, IS_LONG_RUN } from '@ottla/base/testing/seeds.ts'
import { cellsOf, ENDINGS, EndingsModel } from '../testing/endings-model.ts'
import { runApplication } from '../testing/queue-fixture.ts'

for (const [row, ending] of ENDINGS.entries()) {
  test(`${ending}: no record is skipped, and none comes again without an announced cause`, async (t) => {
    // A member that waits for a slow one reports that.
    t.mock.method(process, 'emitWarning', () => {})
    await eachSeed({ file: import.meta.url, count: 1 }, (seed) =>
      runApplication(async (application) => {
        const cells = cellsOf(ending).filter((_, index) => IS_LONG_RUN || (index + row + seed) % 7 === 0)
        const runs = await Promise.allSettled(
          cells.map((cell) => new EndingsModel(application, { ...cell, seed }).run()),
        )
        for (const run of runs) if (run.status === 'rejected') throw run.reason
      }),
    )
  })
}
