/**
 * The rows `parts:` preload this into brokers that run from the sources (`--import`). It records when each log appends,
 * fsyncs and commits. On SIGUSR2, it moves these events into the file PID.json of the directory OTTLA_BENCH_TRACES.
 */
import fs from 'node:fs'
import { basename, join } from 'node:path'
import { isMainThread } from 'node:worker_threads'
import { Log } from '@ottla/storage'
import type { BrokerTrace, LogTrace } from '../write-parts.ts'

const logs = new Map<Log, LogTrace>()
let fsyncCount = 0
/** A log reports an fsync in the turn in which it ends, so this is the start of the fsync that it reports. */
let lastFsyncBeganMs = 0

/** Unlike `performance.now()`, this clock has the same origin in all processes. */
function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

function traceOf(log: Log): LogTrace {
  if (!logs.has(log)) logs.set(log, { appended: [], copied: [], syncBegan: [], synced: [], committed: [] })
  return logs.get(log)!
}

function traceLogs(): void {
  const { append, appendAsFollower, committed, observe } = Log.prototype
  Log.prototype.append = function (source, at, options) {
    const baseOffset = append.call(this, source, at, options)
    traceOf(this).appended.push([this.logEndOffset, nowMs()])
    return baseOffset
  }
  Log.prototype.appendAsFollower = function (source, at, age) {
    appendAsFollower.call(this, source, at, age)
    traceOf(this).copied.push([this.logEndOffset, nowMs()])
  }
  Log.prototype.committed = function (offset) {
    traceOf(this).committed.push([offset, nowMs()])
    committed.call(this, offset)
  }
  Log.prototype.observe = function (observer) {
    const synced = (offset: number): void => {
      traceOf(this).syncBegan.push([offset, lastFsyncBeganMs])
      traceOf(this).synced.push([offset, nowMs()])
      observer.synced(offset)
    }
    observe.call(this, { ...observer, synced })
  }
}

function traceFsyncs(): void {
  const { fdatasync } = fs
  const traced = (descriptor: number, done: fs.NoParamCallback): void => {
    const beganMs = nowMs()
    fsyncCount++
    fdatasync(descriptor, (error) => {
      lastFsyncBeganMs = beganMs
      done(error)
    })
  }
  Object.assign(fs, { fdatasync: traced })
}

function save(): void {
  const path = join(process.env['OTTLA_BENCH_TRACES']!, `${process.pid}.json`)
  const named = [...logs].map(([{ directory }, trace]) => [basename(directory), trace])
  fs.writeFileSync(
    `${path}.partial`,
    JSON.stringify({ fsyncCount, logs: Object.fromEntries(named) } satisfies BrokerTrace),
  )
  fs.renameSync(`${path}.partial`, path)
  logs.clear()
  fsyncCount = 0
}

if (isMainThread) {
  traceLogs()
  traceFsyncs()
  process.on('SIGUSR2', save)
}
