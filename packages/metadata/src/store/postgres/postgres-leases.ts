/**
 * What `leases/leases.ts` needs to know about PostgreSQL. A lease is a row with a random id, and its epoch comes from a
 * counter.
 */
import type { LeaseKind } from '../leases/leases.ts'

export const POSTGRES_LEASES: LeaseKind = {
  product: 'PostgreSQL',
  thread: () => new URL('./postgres-lease-thread.ts', import.meta.url),
  events: { renewalFailed: 'postgres.lease-renewal-failed', threadFailed: 'postgres.lease-thread-failed' },
}
