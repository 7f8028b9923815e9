import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  brokerKey,
  encodeBroker,
  encodeSession,
  encodeSupports,
  imageOf,
  sessionKey,
  supportsKey,
} from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { doubtedSessions } from './doubted-sessions.ts'

/** The brokers 1 to 3 have sessions, whose revisions are 11 to 13. Only broker 1 is registered. */
function imageAfter({ machine, hasServed = true }: { machine?: string; hasServed?: boolean }) {
  const { incarnation } = plaintext(1)
  const past = { fenced: true, epoch: hasServed ? 1 : null, lostData: false }
  const entries = [
    { key: brokerKey(1), value: encodeBroker({ ...plaintext(1), ...past }), revision: 2 },
    {
      key: supportsKey(1),
      value: encodeSupports({ incarnation, ranges: new Map(), ...(machine && { machine }) }),
      revision: 1,
    },
    ...[1, 2, 3].map((id) => ({
      key: sessionKey(id),
      value: encodeSession({ incarnation: plaintext(id).incarnation, stopping: false }),
      revision: 10 + id,
    })),
  ]
  return imageOf({ revision: 13, entries })
}

const OTHERS = { 2: 12, 3: 13 }

for (const [who, before, broker, expected] of [
  ['that restarts without a reboot doubts no session', { machine: 'a' }, { id: 1, machine: 'a' }, {}],
  ['that is new doubts no session', { machine: 'a' }, { id: 4, machine: 'b' }, {}],
  ['that has rebooted doubts the sessions of the others', { machine: 'a' }, { id: 1, machine: 'b' }, OTHERS],
  ['without a boot id doubts them', {}, { id: 1, machine: null }, OTHERS],
  [
    'whose first start after the reboot has failed still doubts them',
    { machine: 'b', hasServed: false },
    { id: 1, machine: 'b' },
    OTHERS,
  ],
] as const) {
  test(`a broker ${who}`, () => {
    assert.deepEqual(Object.fromEntries(doubtedSessions(imageAfter(before), broker)), expected)
  })
}
