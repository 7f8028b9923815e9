/**
 * Benchmarks delayed jobs with random due times in one partition. It measures the broker's memory, how late jobs start,
 * and how long delivery pauses after SIGKILL.
 *
 *   npm run measure -- queues-delayed [--jobs 10000000] [--hours 168] [--bytes 100] [--seconds 40]
 *
 * The due times are spread evenly over the next `--hours`. One worker runs throughout, in the producer's process. Once
 * all jobs are added and indexed, lateness is measured for `--seconds`; then the broker is killed and restarted. The
 * run fails if a job starts early, or if a due job does not start. Linux only.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { DELIVER_AT_HEADER } from '@ottla/broker/testing/internals.ts'
import { describeShareRecords } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const NAME = 'jobs'
const JOBS_PER_SEND = 10_000
/** Jobs that are due within this time after the restart must also start. */
const AFTER_RESTART_MS = 10_000
const WAIT = { intervalMs: 100 }

const { values } = parseArgs({
  options: {
    jobs: { type: 'string', default: '10000000' },
    hours: { type: 'string', default: '168' },
    bytes: { type: 'string', default: '100' },
    seconds: { type: 'string', default: '40' },
  },
})
const jobs = Number(values.jobs)
const watchedMs = Number(values.seconds) * 1000

using directory = new TempDirectory('delayed-jobs')
await using first = await BrokerProcess.start({ dataDir: directory.path })
await using kafka = new Kafka({ brokers: first.bootstrap, onEvent: () => {} })
const admin = await kafka.admin()
await admin.createTopics([{ name: NAME, partitions: 1, configs: { 'retention.ms': '-1' } }])
const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' } as const]
await admin.incrementalAlterConfigs([{ resource: { type: 'group', name: NAME }, changes }])
console.log(`empty: ${memoryOf(first)}`)

const beginMs = Date.now()
const random = seededRandom('due times')
const dueMs = new Float64Array(jobs).map(() => Math.ceil(beginMs + random.float() * Number(values.hours) * 3_600_000))
/** The time at which each job first started, by offset. */
const startMs = new Map<number, number>()
let redelivered = 0
const consumer = await kafka.shareConsumer({ group: NAME, topics: [NAME] })
const working = consumer.forEach(noteStart, { concurrency: 100 })

await addJobs()
console.log(`${jobs} jobs added after ${secondsSince(beginMs)}`)
await waitUntil('all jobs to be indexed', isIndexed, WAIT)
console.log(`indexed after ${secondsSince(beginMs)}: ${memoryOf(first)}`)

const indexedMs = Date.now()
const watched = dueIn(indexedMs, indexedMs + watchedMs)
await sleep(watchedMs)
await untilStarted(watched)
console.log(`in ${values.seconds} s, ${latenessOf(watched)}: ${memoryOf(first)}`)

const killedMs = Date.now()
await first.kill()
await using second = await BrokerProcess.start({ dataDir: directory.path, listen: first.bootstrap })
const readyMs = Date.now()
await sleep(AFTER_RESTART_MS)
const later = dueIn(killedMs, readyMs + AFTER_RESTART_MS)
await untilStarted(dueIn(beginMs, readyMs + AFTER_RESTART_MS))
const resumedMs = later.reduce((earliest, offset) => Math.min(earliest, startMs.get(offset)!), Infinity)
console.log(`after SIGKILL: ready in ${readyMs - killedMs} ms, delivery resumes in ${resumedMs - killedMs} ms`)
console.log(`since SIGKILL, ${latenessOf(later)}, ${redelivered} repeated: ${memoryOf(second)}`)
await consumer.leave()
await working
for (const [offset, atMs] of startMs) assert.ok(atMs >= dueMs[offset]!, `Job ${offset} started early`)

function noteStart({ offset }: { readonly offset: number }): void {
  if (startMs.has(offset)) redelivered++
  else startMs.set(offset, Date.now())
}

async function addJobs(): Promise<void> {
  const producer = await kafka.producer()
  const value = random.bytes(Number(values.bytes))
  let sending: Promise<unknown> = Promise.resolve()
  for (let at = 0; at < jobs; at += JOBS_PER_SEND) {
    const records = Array.from(dueMs.subarray(at, at + JOBS_PER_SEND), (ms) => {
      return { value, headers: [{ key: DELIVER_AT_HEADER, value: String(ms) }] }
    })
    const before = sending
    sending = producer.sendBatch(NAME, records)
    await before
  }
  await sending
}

async function isIndexed(): Promise<boolean> {
  const [counts] = await describeShareRecords(await kafka.client(), NAME)
  return (counts?.delayed ?? 0) + startMs.size >= jobs
}

function dueIn(fromMs: number, toMs: number): number[] {
  const offsets: number[] = []
  for (let offset = 0; offset < jobs; offset++)
    if (dueMs[offset]! >= fromMs && dueMs[offset]! < toMs) offsets.push(offset)
  return offsets
}

function untilStarted(offsets: readonly number[]): Promise<void> {
  return waitUntil('all due jobs to start', () => offsets.every((offset) => startMs.has(offset)), WAIT)
}

function latenessOf(offsets: readonly number[]): string {
  const latenessMs = Float64Array.from(offsets, (offset) => startMs.get(offset)! - dueMs[offset]!).sort()
  const at = (share: number) => latenessMs[Math.ceil(share * latenessMs.length) - 1]
  return `${offsets.length} jobs were due, late by p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, at most ${at(1)} ms`
}

function memoryOf({ pid }: BrokerProcess): string {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const mebibytes = (name: string) => Math.round(Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(status)![1]) / 1024)
  return `the broker has ${mebibytes('VmRSS')} MiB resident, at most ${mebibytes('VmHWM')} MiB`
}

function secondsSince(ms: number): string {
  return `${((Date.now() - ms) / 1000).toFixed(1)} s`
}
