/** Opens metadata stores on real PostgreSQL servers for the tests. */
import assert from 'node:assert/strict'
import { systemRandom } from '@ottla/base'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { nodeBackgroundThreads } from '@ottla/base/threads'
import { systemClock, systemTimers, type Timers } from '@ottla/base/time'
import { parseMetadataStore } from '@ottla/config'
import { openPostgresStore, type PostgresStore, type PostgresStoreOptions } from '@ottla/metadata/postgres'
import type { PostgresTarget } from '@ottla/metadata/postgres-target'
import { ROLE } from './postgres-process.ts'

/** The store's timeouts are 2 s or more, and a busy machine can reach them. These timers make them ten times longer. */
const PATIENT_TIMERS: Timers = {
  after: (delayMs, callback) => systemTimers.after(delayMs < 2_000 ? delayMs : 10 * delayMs, callback),
  endOfTurn: (callback) => systemTimers.endOfTurn(callback),
  soon: (callback) => systemTimers.soon(callback),
  sleep: (delayMs, options) => systemTimers.sleep(delayMs, options),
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

export function openPostgres(url: string, options: Partial<PostgresStoreOptions> = {}): Promise<PostgresStore> {
  return openPostgresStore({
    target: targetOf(url),
    logger: new MemoryLogger(),
    clock: systemClock,
    timers: PATIENT_TIMERS,
    random: systemRandom,
    backgroundThreads: nodeBackgroundThreads,
    ...options,
  })
}
