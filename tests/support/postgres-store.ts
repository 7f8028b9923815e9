/** Opens metadata stores on real PostgreSQL servers for the tests. */
import assert from 'node:assert/strict'
import { systemRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type BackgroundThreads, nodeBackgroundThreads } from '@ottla/base/threads'
import { systemClock, systemTimers, type Timers } from '@ottla/base/time'
import { parseMetadataStore } from '@ottla/config'
import { openPostgresStore, type PostgresStore, type PostgresStoreOptions } from '@ottla/metadata/postgres'
import type { PostgresTarget } from '@ottla/metadata/postgres-target'
import { ROLE } from './postgres-process.ts'

/** A store with these threads renews no lease, like a process that is paused. */
export const PAUSED_THREADS: BackgroundThreads = {
  start: () => ({ post() {}, keepProcess() {}, async [Symbol.asyncDispose]() {} }),
}

/**
 * Timers whose pauses, of up to a second, run in `time`. The timeouts never end, so the server may be as slow as it
 * likes.
 */
export function pausesIn(time: FakeTime): Timers {
  const never = new FakeTime()
  const timersFor = (delayMs: number): Timers => (delayMs <= 1_000 ? time : never)
  return {
    after: (delayMs, callback) => timersFor(delayMs).after(delayMs, callback),
    sleep: (delayMs, options) => timersFor(delayMs).sleep(delayMs, options),
    scheduler: time.scheduler,
    endOfTurn: (callback) => time.endOfTurn(callback),
    soon: (callback) => time.soon(callback),
  }
}

/** Returns a value for `metadata.store`. `addresses` are separated by commas. */
export function postgresUrl(addresses: string, schema: string, database = 'postgres'): string {
  return `postgres://${ROLE.user}:${ROLE.password}@${addresses}/${database}?schema=${schema}`
}

export function targetOf(url: string): PostgresTarget {
  const location = parseMetadataStore(url)
  assert.ok(location.type === 'postgres')
  return location
}

/** Opens a store as a serving broker does. */
export async function openPostgres(url: string, options: Partial<PostgresStoreOptions> = {}): Promise<PostgresStore> {
  const store = await openPostgresStore({
    target: targetOf(url),
    logger: new MemoryLogger(),
    clock: systemClock,
    timers: systemTimers,
    random: systemRandom,
    backgroundThreads: nodeBackgroundThreads,
    ...options,
  })
  if (options.purpose === undefined) store.adopt()
  return store
}
