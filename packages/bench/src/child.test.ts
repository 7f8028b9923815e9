import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommandError, numberOf, runCommand, runGenerator } from './child.ts'

const timeoutMs = 30_000

function node(program: string): [string, string[]] {
  return [process.execPath, ['-e', program]]
}

test("parses the last line of a load generator's output as its result", async () => {
  const result = await runGenerator(...node(`console.log('warming up'); console.log('{"a":1,"b":{"c":2}}')`), {
    timeoutMs,
  })
  assert.equal(numberOf(result, 'a'), 1)
  assert.equal(numberOf(result, 'b.c'), 2)
})

test('the error for a missing result field includes the field name', () => {
  assert.throws(() => numberOf({ a: 1, b: { c: 2 } }, 'd'), /"d"/)
  assert.throws(() => numberOf({ a: 1, b: { c: 2 } }, 'b'), /"b"/)
  assert.throws(() => numberOf({ a: 1, b: { c: 2 } }, 'b.d'), /"b.d"/)
})

test('the error for a failed command contains its output', async () => {
  const run = runCommand(...node(`console.error('no such topic'); process.exit(1)`), { timeoutMs })
  await assert.rejects(run, (error) => error instanceof CommandError && error.message.includes('no such topic'))
})

test('rejects if a load generator prints no JSON', async () => {
  await assert.rejects(runGenerator(...node(`console.log('done')`), { timeoutMs }), /"done"/)
})

test('kills a command that times out', async () => {
  await assert.rejects(runCommand(...node('setInterval(() => {}, 1000)'), { timeoutMs: 1 }), /did not end in time/)
})
