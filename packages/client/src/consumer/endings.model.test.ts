/**
 * Runs both models of endings. The seed selects the cells, so new seeds cover the whole table. The cells of an ending
 * share a broker.
 */
import { test } from 'node:test'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { type Cell, cellsOf, ENDINGS, EndingsModel } from '../testing/endings-model.ts'
import { runApplication } from '../testing/queue-fixture.ts'
import { SHARE_ENDINGS, ShareEndingsModel, shareCellsOf } from '../testing/share-endings-model.ts'

/** Every run has the most common handlers. */
function isSelected({ way, conduct, commits }: Cell, turn: number): boolean {
  if (IS_NIGHTLY) return commits === 'auto' || turn % 5 === 0
  return (
    (commits === 'auto' && way.startsWith('forEach') && ['ignores', 'returns'].includes(conduct)) || turn % 29 === 0
  )
}

for (const [row, ending] of ENDINGS.entries()) {
  test(`${ending}: no record is skipped, and none comes again without an announced cause`, async (t) => {
    t.mock.method(process, 'emitWarning', () => {})
    await eachSeed({ file: import.meta.url, count: 1 }, (seed) =>
      runApplication(async (application) => {
        const cells = cellsOf(ending).filter((cell, index) => isSelected(cell, index + row + seed))
        const runs = await Promise.allSettled(
          cells.map((cell) => new EndingsModel(application, { ...cell, seed }).run()),
        )
        for (const run of runs) if (run.status === 'rejected') throw run.reason
      }),
    )
  })
}

for (const ending of SHARE_ENDINGS) {
  test(`share group, ${ending}: no record is skipped, and none comes again without a cause`, async () => {
    await eachSeed({ file: import.meta.url, count: 1 }, (seed) =>
      runApplication(async (application) => {
        const cells = shareCellsOf(ending).filter(({ way }) => IS_NIGHTLY || way === 'concurrent')
        const runs = await Promise.allSettled(
          cells.map((cell) => new ShareEndingsModel(application, { ...cell, seed }).run()),
        )
        for (const run of runs) if (run.status === 'rejected') throw run.reason
      }),
    )
  })
}
