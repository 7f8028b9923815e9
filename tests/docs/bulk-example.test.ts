/** Two pages show the bulk consumer's example, and tests/compat/recipes/postgres.test.ts runs only one of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { manualBlocks } from '../support/manual-blocks.ts'

test("the page on consumers shows the same bulk example as the bulk consumer's page", () => {
  const examplesOf = (page: string): string[] =>
    manualBlocks()
      .filter((block) => block.page === `docs/develop/${page}.md` && block.code.includes('kafka.bulkConsumer('))
      .map(({ code }) => code)
  assert.equal(examplesOf('consumers').length, 1)
  assert.deepEqual(examplesOf('consumers'), examplesOf('bulk-consumer'))
})
