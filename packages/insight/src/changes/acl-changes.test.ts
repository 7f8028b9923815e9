import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAcls, deleteAcls, matchingAcls } from '@ottla/client/admin'
import { aclOf, aclText, onTwoBrokers, reasonOf, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import type { Acl } from '@ottla/protocol'
import { ProtocolError } from '@ottla/protocol'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { addAcls, removeAcls } from './acl-changes.ts'
import type { ChangeResult } from './change-result.ts'

const A = 'ann allow read topic a'
const B = 'ann deny read topic b'
const LATER = 'ann allow write topic a'
const OTHER = 'bob allow read topic a'
const QUERIES = ['a', 'b', 'a'].map((resourceName) => ({ principal: 'User:ann', resourceName }))
const DENIED = 'CLUSTER_AUTHORIZATION_FAILED'

function linesOf({ done, failed }: ChangeResult<Acl>): string[] {
  return [...done.map(aclText), ...failed.map(({ part, error }) => `${aclText(part)}: ${reasonOf(error)}`)]
}

/** Only the first filter takes effect. */
function failHalfway({ faults }: TwoBrokers, afterwards = () => {}): void {
  faults.once(DeleteAcls, async ({ filters }, send) => {
    await send({ filters: filters.slice(0, 1) })
    afterwards()
    throw new Error('planted')
  })
}

const CASES: [event: string, act: (cluster: TwoBrokers) => unknown, result: string[], left: string[]][] = [
  ['the response is lost', (fixture) => fixture.faults.loseResponse(DeleteAcls), [A, B], []],
  ['one is removed', (fixture) => deleteAcls(fixture.client, [aclOf(A)]), [B], []],
  [
    'another is added',
    (fixture) => fixture.faults.before(DeleteAcls, () => createAcls(fixture.client, [aclOf(LATER)])),
    [A, B, LATER],
    [],
  ],
  ['one fails', (fixture) => failHalfway(fixture), [A, `${B}: planted`], [B]],
  [
    'the outcome cannot be read',
    (fixture) => failHalfway(fixture, () => fixture.faults.reject(DescribeAcls)),
    [`${A}: planted`, `${B}: planted`],
    [B],
  ],
  [
    'the permission is revoked',
    (fixture) => fixture.deny('alter cluster'),
    [`${A}: ${DENIED}`, `${B}: ${DENIED}`],
    [A, B],
  ],
]

for (const [event, act, result, left] of CASES) {
  test(
    `a removal reports each ACL if ${event} after the plan`,
    onTwoBrokers(async (fixture) => {
      await addAcls(fixture.client, [A, B, OTHER].map(aclOf))
      assert.deepEqual((await matchingAcls(fixture.client, QUERIES)).map(aclText), [A, B])
      await act(fixture)
      assert.deepEqual(linesOf(await removeAcls(fixture.client, QUERIES)), result)
      fixture.faults.clear()
      assert.deepEqual(await fixture.acls(), [...left, OTHER])
    }),
  )
}

test(
  'an addition reports each ACL, and a denied change fails even if it would change nothing',
  onTwoBrokers(async ({ client, deny, acls, faults }) => {
    const invalid = 'ann allow alter cluster misnamed'
    faults.once(CreateAcls, () => Promise.reject(new ProtocolError('REQUEST_TIMED_OUT')))
    assert.deepEqual(linesOf(await addAcls(client, [A, invalid, B].map(aclOf))), [A, B, `${invalid}: INVALID_REQUEST`])
    await deny('describe cluster')
    assert.deepEqual(linesOf(await removeAcls(client, [aclOf('* deny describe cluster')])), [
      '* deny describe cluster kafka-cluster',
    ])
    await deny('alter cluster')
    assert.deepEqual(linesOf(await addAcls(client, [aclOf(A)])), [`${A}: ${DENIED}`])
    await assert.rejects(removeAcls(client, [aclOf(OTHER)]), { error: DENIED })
    assert.deepEqual(await acls(), [A, B])
  }),
)
