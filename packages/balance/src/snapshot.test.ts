import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogDirectory } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import { freeBytesByBroker, NO_CAPACITY } from './snapshot.ts'

const HALF_FULL = {
  nodeId: 1,
  path: '/data',
  error: null,
  isCordoned: false,
  totalBytes: 100,
  usableBytes: 50,
  replicas: [],
}
const UNSIZED = { totalBytes: -1, usableBytes: -1 }
const FAILED = { ...UNSIZED, error: new ProtocolError('KAFKA_STORAGE_ERROR') }

const CASES: readonly (readonly [rule: string, readonly Partial<LogDirectory>[], freeBytes: number | undefined])[] = [
  ['a tenth of a disk is reserved', [{}], 40],
  ['a disk within its reserve has no room', [{ usableBytes: 5 }], 0],
  ['the fullest directory limits the others', [{}, { usableBytes: 20 }], 20],
  ['cordoned and failed directories do not count', [{}, { isCordoned: true }, FAILED], 40],
  ['a cordoned broker takes no replica', [{ isCordoned: true }], NO_CAPACITY],
  ['a broker whose directories have failed has no room', [FAILED], 0],
  ['a broker that reports no sizes has no limit', [UNSIZED], undefined],
  ['a directory needs both sizes to count', [{ usableBytes: -1 }, { totalBytes: -1 }], undefined],
  ['a failed directory does not count, even with sizes', [{}, { error: FAILED.error, usableBytes: 20 }], 40],
  ['a full disk has no room', [{ usableBytes: 0 }], 0],
  ['a broker with a failed and an unsized directory has no limit', [FAILED, UNSIZED], undefined],
]

for (const [rule, directories, expected] of CASES) {
  test(rule, () =>
    assert.equal(freeBytesByBroker(directories.map((one) => ({ ...HALF_FULL, ...one }))).get(1), expected),
  )
}
