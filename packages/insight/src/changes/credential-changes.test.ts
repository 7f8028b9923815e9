import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteUserCredential } from '@ottla/client/admin'
import { onTwoBrokers, reasonOf, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ProtocolError } from '@ottla/protocol'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { credentialsOf, removeCredentials, setPassword } from './credential-changes.ts'

const DENIED = 'CLUSTER_AUTHORIZATION_FAILED'
const removeOne = ({ client }: TwoBrokers) => deleteUserCredential(client, { user: 'ann', mechanism: 'SCRAM-SHA-512' })
const failFirst = ({ faults }: TwoBrokers) =>
  faults.once(AlterUserScramCredentials, () => Promise.reject(new Error('planted')))
const timeOut = ({ faults }: TwoBrokers) =>
  faults.once(AlterUserScramCredentials, (_, send) =>
    send().then(() => Promise.reject(new ProtocolError('REQUEST_TIMED_OUT'))),
  )

const CASES: [event: string, act: (cluster: TwoBrokers) => unknown, result: string, left: string, ifExists?: true][] = [
  ['the controller responds too late', timeOut, '256, 512', 'anna:256'],
  ['one is removed', removeOne, '256, 512 RESOURCE_NOT_FOUND', 'anna:256'],
  ['one that need not exist is removed', removeOne, '256, 512', 'anna:256', true],
  ['the first fails', failFirst, '512, 256 planted', 'ann:256 anna:256'],
  [
    'the permission is revoked',
    (fixture) => fixture.deny('alter cluster'),
    `256 ${DENIED}, 512 ${DENIED}`,
    'ann:256 ann:512 anna:256',
    true,
  ],
]

for (const [event, act, result, left, ifExists] of CASES) {
  test(
    `a removal reports each credential if ${event} after the plan`,
    onTwoBrokers(async (fixture) => {
      timeOut(fixture)
      for (const user of ['ann', 'anna']) await setPassword(fixture.client, { user, password: 'x' })
      await setPassword(fixture.client, { user: 'ann', password: 'x', mechanism: 'SCRAM-SHA-512' })
      const plan = (await credentialsOf(fixture.client, 'ann')).sort((a, b) => a.mechanism.localeCompare(b.mechanism))
      await act(fixture)
      const { done, failed } = await removeCredentials(fixture.client, plan, ifExists && { ifExists })
      const parts = [
        ...done.map((one) => one.mechanism),
        ...failed.map(({ part, error }) => `${part.mechanism} ${reasonOf(error)}`),
      ]
      assert.deepEqual([parts.join(', ').replaceAll('SCRAM-SHA-', ''), await fixture.users()], [result, left])
    }),
  )
}
