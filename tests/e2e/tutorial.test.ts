/**
 * Follows docs/start/tutorial.md with real processes: runs each command verbatim, and compares the output with the page. Only the
 * ports and a process ID are replaced. scripts/translations.test.ts checks that the Chinese page has the same blocks.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { BrokerProcess } from '../support/broker-process.ts'
import { manualBlocks } from '../support/manual-blocks.ts'
import { OTTLA, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** The timeout for expected output. It only guards against hangs. */
const WAIT_MS_MAX = 50_000
const POLL_INTERVAL_MS = 1_000

/** A row of `topic describe`: the partition, then leader, replicas and ISR, then the offsets. */
const PARTITION_ROW = /^(\d) (\d [\d,]+ [\d,]+)( \d+ \d+)$/

const blocks = manualBlocks().filter(({ page }) => page === 'docs/start/tutorial.md')

function nextBlock(language: 'sh' | 'text'): string {
  const block = blocks.shift()
  assert.equal(block?.language, language, `The test expects a block of ${language} at ${block?.place}`)
  return block.code.trim().replaceAll('npx ottla', OTTLA)
}

function linesOf(text: string): string[] {
  return text.split('\n').flatMap((line) => line.trim().replaceAll(/ +/g, ' ') || [])
}

/** Removes what varies between runs: IDs, the placement of replicas, and the order of partitions (but not the order within a partition). */
function comparable(text: string): string[] {
  const partitionOf = (line: string): number => Number(/^partition (\d),/.exec(line)?.[1] ?? -1)
  return linesOf(text)
    .map((line) => line.replace(/(?<=^| )[\w-]{22}(?= |$)/, 'ID'))
    .map((line) =>
      line.replace(PARTITION_ROW, (_, id, brokers, end) => `${id} ${brokers.replaceAll(/\d/g, 'N')}${end}`),
    )
    .toSorted((left, right) => partitionOf(left) - partitionOf(right))
}

/** Polls until the output matches the page's next code block, and returns the output. */
async function expectOutput(read: () => string | Promise<string>): Promise<string> {
  const expected = comparable(nextBlock('text'))
  const deadline = performance.now() + WAIT_MS_MAX
  for (;;) {
    const output = await read()
    if (comparable(output).join('\n') === expected.join('\n')) return output
    if (performance.now() > deadline) assert.deepEqual(comparable(output), expected)
    await sleep(POLL_INTERVAL_MS)
  }
}

/** Runs the page's next command, which continues until Ctrl+C. */
function openTerminal(env: Record<string, string>) {
  const child = spawn('sh', ['-c', `exec ${nextBlock('sh')}`], { env: { ...process.env, ...env } })
  const closed = once(child, 'close')
  let unread = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (unread += chunk))
  return {
    async expectOutput(): Promise<void> {
      const { length } = await expectOutput(() => unread)
      unread = unread.slice(length)
    },
    async interrupt(): Promise<void> {
      child.kill('SIGINT')
      await closed
      assert.equal(unread, '', 'The consumer printed more than the page shows')
    },
    [Symbol.dispose]: () => void child.kill('SIGKILL'),
  }
}

test('each command of the tutorial prints what the page shows', async () => {
  using directory = new TempDirectory('tutorial')
  const start = `cd ${directory.path} && exec ${nextBlock('sh')} --listen 127.0.0.1:0 --log-format human`
  await using cluster = BrokerProcess.of(['sh', '-c', start])
  await cluster.ready()
  const started = [...cluster.logLines.filter((line) => / pid=\d+$/.test(line)), cluster.output].join('\n')
  const shown = nextBlock('text')
  const withoutNumbers = (text: string) => linesOf(text.replaceAll(/^.* process=|(?<=[=:])\d+/gm, ''))
  assert.deepEqual(withoutNumbers(started), withoutNumbers(shown))

  const [shownPid, pid] = [shown, started].map((text) => /broker-2 pid=(\d+)/.exec(text)![1]!) as [string, string]
  const env = { OTTLA_BOOTSTRAP: cluster.bootstrap.split(',')[0]! }
  const run = async (command = nextBlock('sh')): Promise<string> => {
    const script = command.replace(new RegExp(`^(kill \\S+) ${shownPid}$`), `$1 ${pid}`)
    assert.ok(!script.startsWith('kill') || script.endsWith(` ${pid}`), 'The page must signal broker 2')
    return (await succeed('sh', ['-c', script], { cwd: directory.path, env })).output.toString()
  }
  const runOnce = async () => assert.deepEqual(comparable(await run()), comparable(nextBlock('text')))
  const runUntilShown = (command = nextBlock('sh')) => expectOutput(() => run(command))

  // Create a partitioned topic, and check the per-key ordering.
  await runOnce()
  await runUntilShown()
  await run()
  await runOnce()

  // Two group members share the partitions.
  using first = openTerminal(env)
  await first.expectOutput()
  using second = openTerminal(env)
  await runUntilShown()
  await run()
  await first.expectOutput()
  await second.expectOutput()

  // A member leaves.
  await second.interrupt()
  await runUntilShown()

  // A broker fails and recovers.
  await run()
  try {
    await run()
    const rows = linesOf(await runUntilShown()).filter((line) => PARTITION_ROW.test(line))
    for (const [, leader, , isr] of rows.map((row) => row.split(' '))) assert.doesNotMatch(`${leader} ${isr}`, /2/)
    await first.expectOutput()
    await run()
  } finally {
    // Resume the paused broker, so that the process is not leaked if the test fails.
    process.kill(Number(pid), 'SIGCONT')
  }
  await runUntilShown()

  await first.interrupt()
  cluster.signal('SIGINT')
  assert.deepEqual(await cluster.exited, { exitCode: 0, signal: null })
  await run()
  assert.ok(!existsSync(directory.of('data/tutorial')))
  assert.deepEqual(blocks, [], 'The page has steps that this test does not follow')
})
