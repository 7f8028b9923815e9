/**
 * `npm run interop -- stops` stops whole clusters of the built package with SIGTERM: during their startup, when idle,
 * and under load. Each process must exit with code 0, without the help of a deadline, and the next start must find each
 * acknowledged record.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { type Random, seededRandom } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { EtcdMember } from '../support/etcd-process.ts'
import { BUILT_OTTLA } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

interface Layout {
  readonly brokers: number
  readonly kind: 'supervised' | 'in one process' | 'separate, on etcd'
}

const LAYOUTS: readonly Layout[] = [
  { brokers: 2, kind: 'supervised' },
  { brokers: 3, kind: 'supervised' },
  { brokers: 2, kind: 'separate, on etcd' },
  { brokers: 3, kind: 'separate, on etcd' },
  { brokers: 3, kind: 'in one process' },
]
/**
 * Each cluster goes through these in turn. The last one is idle, so that its start checks the records of all earlier
 * ones.
 */
const MOMENTS = ['under load', 'during startup', 'idle'] as const
const PAUSE_MS_MAX = 1_000
const DEADLINE_EVENT = /"event":"(shutdown\.(timed-out|killed)|supervisor\.broker-killed)"/

type Moment = (typeof MOMENTS)[number]

/** One cluster, which keeps its data across its stops. */
class StoppedCluster {
  readonly #layout: Layout
  readonly #commands: readonly (readonly string[])[]
  readonly #random: Random
  readonly acknowledged: string[] = []
  #sent = 0
  #startupMs = 0

  constructor(layout: Layout, { path, store, random }: { path: string; store: string; random: Random }) {
    this.#layout = layout
    this.#random = random
    const start = (data: string) => [process.execPath, BUILT_OTTLA, 'start', '--data', data, '--listen', '127.0.0.1:0']
    const together = [...start(path), '--brokers', `${layout.brokers}`]
    this.#commands = {
      supervised: [together],
      'in one process': [[...together, '--in-process']],
      'separate, on etcd': this.#ids.map((id) => [
        ...start(`${path}-${id}`),
        ...['--set', `node.id=${id}`, '--set', `metadata.store=${store}`],
      ]),
    }[layout.kind]
  }

  get #ids(): number[] {
    return Array.from({ length: this.#layout.brokers }, (_, index) => index + 1)
  }

  /** Starts the cluster, and stops it at the moment. Returns how long the stop took, in ms. */
  async run(moment: Moment): Promise<number> {
    await using stack = new AsyncDisposableStack()
    const startMs = systemClock.monotonicMs()
    const processes = this.#commands.map((command) => stack.use(BrokerProcess.of(command)))
    try {
      if (moment !== 'during startup') {
        await Promise.all(processes.map((one) => one.ready()))
        this.#startupMs = systemClock.monotonicMs() - startMs
        const client = stack.use(await openClient({ bootstrap: processes[0]!.output.match(/kafka:\/\/(\S+)/)![1]! }))
        await this.#checkRecords(client)
        if (moment === 'under load') await this.#startLoad(client, stack)
      }
      await systemTimers.sleep(this.#random.float() * (moment === 'during startup' ? this.#startupMs : PAUSE_MS_MAX))
      return await this.#stop(processes, moment)
    } catch (cause) {
      const logs = processes.flatMap(({ logLines }) => logLines).join('\n')
      throw new Error(`A stop ${moment} failed for ${JSON.stringify(this.#layout)}\n${logs}`, { cause })
    }
  }

  async #checkRecords(client: Client): Promise<void> {
    if (this.#sent === 0) {
      const assignments = this.#ids.map((leader) => [leader, ...this.#ids.filter((id) => id !== leader)])
      assert.equal((await createTopics(client, [{ name: 't', assignments }]))[0]?.error, null)
    }
    const stored = new Set(await readValues(client, 't'))
    const lost = this.acknowledged.filter((value) => !stored.has(value))
    assert.deepEqual(lost, [])
  }

  /** Writes to each partition until the stack is disposed. Resolves when records have been acknowledged. */
  async #startLoad(client: Client, stack: AsyncDisposableStack): Promise<void> {
    const producer = stack.adopt(new Producer(client, { acks: 'all' }), (one) => one.discard())
    const before = this.acknowledged.length
    const write = async (partition: number): Promise<never> => {
      for (;;) {
        const value = `${this.#sent++}`
        await producer.send('t', { partition, value })
        this.acknowledged.push(value)
      }
    }
    for (const id of this.#ids) write(id - 1).catch(() => {})
    await waitUntil('an acknowledgement', () => this.acknowledged.length > before)
  }

  async #stop(processes: readonly BrokerProcess[], moment: Moment): Promise<number> {
    const startMs = systemClock.monotonicMs()
    // A terminal and systemd signal the supervisor's children too.
    const lines = this.#random.below(2) === 0 ? processes[0]!.logLines : []
    const children = lines.filter((line) => line.includes('supervisor.broker-started')).map((line) => JSON.parse(line))
    for (const { pid } of children) process.kill(pid, 'SIGTERM')
    for (const { exitCode, signal } of await Promise.all(processes.map((one) => one.stop()))) {
      // The signal itself ends a process that has not installed its handler yet.
      if (moment !== 'during startup' || signal !== 'SIGTERM') assert.deepEqual([exitCode, signal], [0, null])
    }
    for (const { logLines } of processes) assert.doesNotMatch(logLines.join('\n'), DEADLINE_EVENT)
    return systemClock.monotonicMs() - startMs
  }
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { stops: { type: 'string', default: '300' }, seed: { type: 'string', default: `${Date.now()}` } },
  })
  const rounds = Math.ceil(Number(values.stops) / LAYOUTS.length / MOMENTS.length)
  assert.ok(rounds > 0, `Invalid --stops "${values.stops}": expected a positive number`)
  console.log(`seed ${values.seed}`)
  // Each running process has a listener that kills it if this program exits.
  process.setMaxListeners(0)
  await using etcd = await EtcdMember.start()
  using directory = new TempDirectory('stops')
  // The clusters run at the same time, because a busy machine makes races at an exit more likely.
  const runs = LAYOUTS.map(async (layout, index) => {
    const cluster = new StoppedCluster(layout, {
      path: directory.of(`${index}`),
      store: `etcd://${etcd.address}/${index}`,
      random: seededRandom(`${values.seed}/${index}`),
    })
    const times: number[] = []
    for (let round = 0; round < rounds; round++) {
      for (const moment of MOMENTS) {
        times.push(await cluster.run(moment))
        console.log(`${layout.brokers} brokers, ${layout.kind}, ${moment}: stopped in ${Math.round(times.at(-1)!)} ms`)
      }
    }
    const sorted = times.map(Math.round).toSorted((a, b) => a - b)
    console.log(
      `${layout.brokers} brokers, ${layout.kind}: ${times.length} clean stops, median ${sorted[times.length >> 1]} ms, ` +
        `longest ${sorted.at(-1)} ms; all ${cluster.acknowledged.length} acknowledged records are stored`,
    )
  })
  const failures = (await Promise.allSettled(runs)).filter((run) => run.status === 'rejected')
  for (const { reason } of failures) console.error(reason)
  if (failures.length > 0) process.exitCode = 1
}

await main()
