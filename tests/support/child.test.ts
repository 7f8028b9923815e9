import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Child } from './child.ts'
import { succeed } from './processes.ts'

test('collects both streams, passes input and variables, and reports the exit', async () => {
  const script = 'echo "port $PORT"; read line; echo "$line" >&2; cat; exit 3'
  await using child = new Child(['sh', '-c', script], { stdin: 'pipe', env: { PORT: '7' } })
  assert.equal((await child.untilPrinted(/port (\d+)\n/))[1], '7')
  child.write('hello\n')
  await child.untilPrinted(/hello\n/)
  assert.equal(child.isRunning, true)
  child.endInput()
  assert.deepEqual(await child.exited, { exitCode: 3, signal: null })
  assert.deepEqual([child.output, child.errors, child.printed], ['port 7\n', 'hello\n', 'port 7\nhello\n'])
  assert.equal(child.isRunning, false)
})

test('a wait fails with the output if the process exits first', async () => {
  await using child = new Child(['sh', '-c', 'echo broken >&2'])
  await assert.rejects(child.untilPrinted(/ready/), /exited without printing \/ready\/\nbroken/)
  await assert.rejects(
    child.until('a port', () => false),
    /exited during the wait for a port\nbroken/,
  )
  await child.until('what has happened', () => true)
})

test('reports only complete lines, also if they arrive in parts', async () => {
  const lines: string[] = []
  const script = 'printf "a\\nb"; read line; printf "c\\nd"'
  await using child = new Child(['sh', '-c', script], { stdin: 'pipe', onLine: (line) => lines.push(line) })
  await child.until('the first line', () => lines.length > 0)
  child.endInput()
  await child.exited
  assert.deepEqual(lines, ['a', 'bc'])
})

test('stop sends SIGTERM, disposal sends SIGKILL, and a missing program is an error', async () => {
  assert.deepEqual(await new Child(['cat'], { stdin: 'pipe' }).stop(), { exitCode: null, signal: 'SIGTERM' })
  const child = new Child(['cat'], { stdin: 'pipe' })
  await child[Symbol.asyncDispose]()
  assert.deepEqual(await child.exited, { exitCode: null, signal: 'SIGKILL' })
  await assert.rejects(new Child(['./no-such-program']).exited, { code: 'ENOENT' })
})

test('a wait for a missing program rejects with the reason, so that the caller can continue', async () => {
  for (const wait of [
    (child: Child) => child.untilPrinted(/ready/),
    (child: Child) => child.until('a port', () => false),
  ]) {
    const start = async (): Promise<void> => {
      await using child = new Child(['./no-such-program'])
      await wait(child)
    }
    await assert.rejects(start, { code: 'ENOENT' })
  }
})

test('a child that is not disposed ends with its parent', async () => {
  const program = `
    const { Child } = await import('${import.meta.resolve('./child.ts')}')
    new Child(['sh', '-c', 'read line; echo leaked'], { stdin: 'pipe', stdout: 'inherit' })
    process.exit(0)`
  // The run ends when the shared standard output is closed.
  const { output } = await succeed(process.execPath, ['--input-type=module', '--eval', program])
  assert.equal(String(output), '')
})
