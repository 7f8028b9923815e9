/** An entry of DescribeClients: by default, an idle reader of the topic `t`. */
import type { DatedEntry } from '../clients/merge-clients.ts'

export function entryOf(fields: Partial<DatedEntry['entry']> = {}): DatedEntry['entry'] {
  return {
    principal: 'User:ann',
    clientId: 'app',
    address: '::1',
    softwareName: '',
    softwareVersion: '',
    connections: 0,
    throttledRequests: 0,
    lastThrottleMs: 0,
    throttleAgeMs: -1,
    idleCloseAgeMs: -1,
    kind: 'read',
    topic: 't',
    firstAgeMs: 0,
    lastAgeMs: 0,
    bytes: 0,
    bytesPerSecond: 0,
    acks: 0,
    isIdempotent: false,
    isTransactional: false,
    isReplicated: false,
    groupId: '',
    lastErrorCode: 0,
    lastErrorApi: '',
    ...fields,
  }
}
