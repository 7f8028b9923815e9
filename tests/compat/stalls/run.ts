/**
 * Stalls real processes in ten ways, with Ottla's client, the adapter and kafkajs, and prints a table of the outcomes.
 * The warnings go to standard error. Fails if the client or the adapter crashes, leaves a record unhandled or
 * uncommitted, or loses, repeats or rejects more than kafkajs. Repeats after an expired session are right. Arguments
 * select rows by their numbers, from 1.
 */
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { deferred } from '@ottla/base'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { LIBRARIES, LONG_MS, WAYS } from './ways.ts'

const RUN_MS_MAX = LONG_MS + 110_000
/** An application has finished if it has committed and sent everything, and then reports nothing for this long. */
const QUIET_MS = 10_000
const POLL_MS = 2_000

/** Counts of records and of sends, which are all 0 in a perfect run. */
interface Faults {
  readonly 'not handled': number
  readonly repeated: number
  readonly 'not committed': number
  readonly 'results lost': number
  readonly 'results stored twice': number
  readonly 'sends rejected': number
}

/** These hold whatever kafkajs does, because it may itself have crashed or hung. */
const NEVER_ALLOWED: Partial<Faults> = { 'not handled': 0, 'not committed': 0 }

class Application {
  readonly started = deferred<void>()
  readonly lines: string[] = []
  /** When the application last reported, or when it will be continued. */
  activeMs = performance.now()
  readonly #child: Child

  constructor(args: readonly string[]) {
    const onLine = (line: string): void => {
      this.lines.push(line)
      this.started.resolve()
      const frozenMs = line.startsWith('frozen ') ? Number(line.slice(7)) : 0
      this.activeMs = performance.now() + frozenMs
      if (frozenMs > 0) setTimeout(() => this.#child.signal('SIGCONT'), frozenMs)
    }
    const node = [process.execPath, '--disable-warning=TimeoutNegativeWarning']
    this.#child = new Child([...node, join(import.meta.dirname, 'application.ts'), ...args], {
      stderr: 'inherit',
      onLine,
    })
    void this.#child.exited.then(() => this.started.resolve())
  }

  get hasCrashed(): boolean {
    return !this.#child.isRunning
  }

  reported(word: string): string[] {
    return this.lines.filter((line) => line.split(' ')[0] === word).map((line) => line.slice(word.length + 1))
  }

  [Symbol.dispose](): void {
    this.#child.signal('SIGKILL')
  }
}

async function committedCount(name: string): Promise<number> {
  const offsets = await admin.listGroupOffsets(name)
  return offsets.reduce((sum, { offset }) => sum + Math.max(0, offset ?? 0), 0)
}

async function outcomeOf(application: Application, { name, recordCount }: { name: string; recordCount: number }) {
  const isSettled = (): boolean =>
    performance.now() - application.activeMs > QUIET_MS &&
    application.reported('handled').length ===
      application.reported('sent').length + application.reported('rejected').length
  const endMs = performance.now() + RUN_MS_MAX
  while (
    performance.now() < endMs &&
    !application.hasCrashed &&
    !(isSettled() && (await committedCount(name)) === recordCount)
  )
    await sleep(POLL_MS)
  const { hasCrashed } = application
  application[Symbol.dispose]()
  const assignments = [{ topic: `${name}-results`, partition: 0, from: 'beginning', until: 'end' } as const]
  await using reader = await kafka.reader({ assignments })
  const stored = (await Array.fromAsync(reader.records(), ({ value }) => `${value}`)).filter(
    (value) => value !== 'first',
  )
  const handled = application.reported('handled')
  const faults: Faults = {
    'not handled': recordCount - new Set(handled).size,
    repeated: handled.length - new Set(handled).size,
    'not committed': recordCount - (await committedCount(name)),
    'results lost': new Set(handled).size - new Set(stored).size,
    'results stored twice': Math.max(0, stored.length - handled.length),
    'sends rejected': application.reported('rejected').length,
  }
  const warnings = application.reported('warning')
  for (const text of new Set([...warnings, ...application.reported('rejected')])) console.error(`${name}: ${text}`)
  return { faults, hasCrashed, warningCount: warnings.length }
}

type Outcome = Awaited<ReturnType<typeof outcomeOf>>

function cellOf({ faults, hasCrashed, warningCount }: Outcome): string {
  const counts = Object.entries(faults).flatMap(([what, count]) => (count === 0 ? [] : [`${count} ${what}`]))
  const warnings = warningCount === 0 ? '' : `; ${warningCount} ${warningCount === 1 ? 'warning' : 'warnings'}`
  return `${hasCrashed ? 'crashes: ' : ''}${counts.join(', ') || 'once'}${warnings}`
}

function isWorse(faults: Faults, theirs: Faults): boolean {
  return Object.entries(faults).some(([what, count]) => count > theirs[what as keyof Faults])
}

using directory = mkdtempDisposableSync(join(tmpdir(), 'ottla-stalls-'))
await using broker = await BrokerProcess.start({
  dataDir: directory.path,
  args: ['--set', 'group.initial.rebalance.delay.ms=0'],
})
await using kafka = new Kafka({ brokers: broker.bootstrap })
using applications = new DisposableStack()
const admin = await kafka.admin()
const producer = await kafka.producer()

const numbers = process.argv.slice(2).map(Number)
const ways = [...WAYS.entries()].filter(([index]) => numbers.length === 0 || numbers.includes(index + 1))
assertAtLeast(new Set(numbers).size, { 'existing rows': ways.length })
const rows: Promise<Outcome[]>[] = []
for (const [index, { recordCount, partitions = 1 }] of ways) {
  const outcomes: Promise<Outcome>[] = []
  for (const library of LIBRARIES) {
    const name = `${library}-${index + 1}`
    await admin.createTopics([
      { name, partitions },
      { name: `${name}-results`, partitions: 1 },
    ])
    const records = Array.from({ length: recordCount }, (_, at) => ({ partition: at % partitions, value: `${at}` }))
    await producer.sendBatch(name, records)
    // The processes load one after another, and then run side by side.
    const application = applications.use(new Application([library, `${index}`, broker.bootstrap, name]))
    await application.started.promise
    outcomes.push(outcomeOf(application, { name, recordCount }))
  }
  rows.push(Promise.all(outcomes))
}

const table = await Promise.all(rows)
console.log('| the process stalls | records | client | adapter | kafkajs |\n| --- | --- | --- | --- | --- |')
for (const [row, [, { title, recordCount, outlastsSession }]] of ways.entries()) {
  const [client, adapter, kafkajs] = table[row]!
  console.log(`| ${title} | ${recordCount} | ${table[row]!.map(cellOf).join(' | ')} |`)
  const allowed = { ...kafkajs!.faults, ...NEVER_ALLOWED, ...(outlastsSession && { repeated: recordCount }) }
  for (const { hasCrashed, faults } of [client!, adapter!])
    if (hasCrashed || isWorse(faults, allowed)) process.exitCode = 1
}
