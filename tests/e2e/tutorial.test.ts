/**
 * Follows docs/start/tutorial.md with real processes: runs each command verbatim, and compares the output with the
 * page. Only the ports and the process IDs are replaced. tests/docs/translations.test.ts checks that the Chinese page has
 * the same blocks.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { Child } from '../support/child.ts'
import { ManualPage } from '../support/manual-page.ts'
import { OTTLA } from '../support/processes.ts'

/** A row of `topic describe`: the partition, then leader, replicas and ISR, then the offsets. */
const PARTITION_ROW = /^(\d) (\d [\d,]+ [\d,]+)( \d+ \d+)$/

/** Removes the placement of replicas, and the order of partitions (but not the order within a partition). */
function withoutPlacement(lines: string[]): string[] {
  const partitionOf = (line: string): number => Number(/^partition (\d),/.exec(line)?.[1] ?? -1)
  return lines
    .map((line) =>
      line.replace(PARTITION_ROW, (_, id, brokers, end) => `${id} ${brokers.replaceAll(/\d/g, 'N')}${end}`),
    )
    .toSorted((left, right) => partitionOf(left) - partitionOf(right))
}

/** Runs a command of the page that continues until Ctrl+C. */
function openTerminal(page: ManualPage, part: string) {
  const child = new Child(page.commandLine(page.take('sh', part)), { stdin: 'pipe' })
  let readChars = 0
  const unread = (): string => child.printed.slice(readChars)
  return {
    async shows(text: string): Promise<void> {
      readChars += (await page.shows(text, unread)).length
    },
    async interrupt(): Promise<void> {
      await child.stop('SIGINT')
      assert.equal(unread(), '', 'The consumer printed more than the page shows')
    },
    [Symbol.dispose]: () => child.signal('SIGKILL'),
  }
}

/**
 * Compares the lines of the start, and returns the process ID of broker 2, to which the page's `kill` commands then
 * refer.
 */
async function checkStart(page: ManualPage, cluster: BrokerProcess): Promise<number> {
  const logged = cluster.logLines.filter((line) => / pid=\d+$/.test(line))
  const started = [...logged.map((line) => line.replace(/^.* process=/, '… process=')), cluster.output].join('\n')
  const shown = page.unused.find(({ code }) => code.includes('pid='))!.code
  const [shownPid, pid] = [shown, started].map((text) => /broker-2 pid=(\d+)/.exec(text)![1]!)
  for (const signal of ['STOP', 'CONT']) page.substitute(`kill -${signal} ${shownPid}`, `kill -${signal} ${pid}`)
  page.substitute('127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094', cluster.bootstrap)
  page.mask((lines) => lines.map((line) => line.replace(/ pid=\d+$/, ' pid=N')))
  await page.shows('pid=', () => started)
  const kills = page.unused.filter(({ code }) => code.startsWith('kill'))
  for (const { code } of kills) assert.ok(code.endsWith(` ${shownPid}\n`), 'The page must signal broker 2')
  return Number(pid)
}

test('each command of the tutorial prints what the page shows', async () => {
  using page = new ManualPage('docs/start/tutorial.md')
  page.substitute('npx ottla', OTTLA)
  page.mask(withoutPlacement)
  const start = `${page.take('sh', 'ottla start')} --listen 127.0.0.1:0 --log-format human`
  await using cluster = BrokerProcess.of(page.commandLine(start))
  await cluster.ready()
  const pid = await checkStart(page, cluster)
  page.env['OTTLA_BOOTSTRAP'] = cluster.bootstrap.split(',')[0]!

  // Create a partitioned topic, and check the per-key ordering.
  await page.run('topic create')
  await page.runUntilShown('topic describe')
  await page.run('alice:created')
  await page.run('consume')

  // Two group members share the partitions.
  using first = openTerminal(page, 'client.id=first')
  await first.shows('alice created')
  using second = openTerminal(page, 'client.id=second')
  await page.runUntilShown('group members')
  await page.run('alice:delivered')
  await first.shows('alice delivered')
  await second.shows('max refunded')

  // A member leaves.
  await second.interrupt()
  await page.runUntilShown('group describe')

  // A broker fails and recovers.
  await page.run('kill -STOP')
  try {
    await page.run('alice:reviewed')
    const lines = (await page.runUntilShown('topic describe')).split('\n').map((line) => line.trim().split(/ +/))
    const rows = lines.filter((cells) => PARTITION_ROW.test(cells.join(' ')))
    for (const [, leader, , isr] of rows) assert.doesNotMatch(`${leader} ${isr}`, /2/)
    await first.shows('alice reviewed')
    await page.run('kill -CONT')
  } finally {
    // Resume the paused broker, so that the process is not leaked if the test fails.
    process.kill(pid, 'SIGCONT')
  }
  await page.runUntilShown('topic describe')

  await first.interrupt()
  cluster.signal('SIGINT')
  assert.deepEqual(await cluster.exited, { exitCode: 0, signal: null })
  await page.run('rm -r')
  assert.ok(!existsSync(page.directory.of('data/tutorial')))
  assert.deepEqual(page.unused, [], 'The page has steps that this test does not follow')
})
