/**
 * What `leases/leases.ts` needs to know about etcd.
 *
 * etcd's lease ids are random. The epoch of a lease is the revision of its own document, `<root>/~leases/<id>`, which
 * is attached to the lease. So epochs are unique and increasing. A commit with a lease is conditional on the revision
 * of that document.
 */
import type { LeaseKind } from '../leases/leases.ts'

export const ETCD_LEASES: LeaseKind = {
  product: 'etcd',
  thread: () => new URL('./lease-thread.ts', import.meta.url),
  events: { renewalFailed: 'etcd.lease-renewal-failed', threadFailed: 'etcd.lease-thread-failed' },
}
