/**
 * For tests: preloads every API handler and the journal. Simulated time does not wait for lazily loaded modules, so
 * fixtures with simulated time must preload them.
 */
import { lazyParts } from '../handlers/dispatch/lazy-parts.ts'
import { servedApis } from '../handlers/dispatch/served.ts'
import type { ServedApi } from '../handlers/request/handler.ts'
import '@ottla/storage/testing/log-fixture.ts'

export function loadedApis(): Promise<ServedApi[]> {
  // A stub is enough here, because handlers use their dependencies only when they are called.
  const parts = { config: () => ({ unstableApiVersions: false }) } as unknown as Parameters<typeof lazyParts>[0]
  const served = servedApis({ ...parts, late: lazyParts(parts) } as unknown as Parameters<typeof servedApis>[0])
  const loaded = served.map(async (one) => ('load' in one ? { ...(await one.load()), versions: one.versions } : one))
  return Promise.all(loaded)
}
