/** The cases of `ottla apply --prune` in which the cluster changes, or a step fails, after the plan. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createAcls,
  createTopics,
  deleteTopics,
  deleteUserCredential,
  listAcls,
  setUserCredential,
} from '@ottla/client/admin'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { aclOf, onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { commandLine } from '../testing/cli-fixture.ts'
import { type UserPlanning, userChanges } from './user-changes.ts'

const FILE = 'topics: [{ name: new }]\nusers: [{ name: ann }]\nacls: [{ principal: User:bob, deny: read, topic: x }]'
const APPLY = 'apply /file --prune acls,users,topics --execute'
const ACLS = 'ann allow,ann deny,bob deny'
const DONE = 'new; ann:256; bob deny'

/** Acts between the plan and the first change. */
const afterPlan = (act: (fixture: TwoBrokers) => Promise<unknown>) => (fixture: TwoBrokers) =>
  fixture.faults.before(CreateAcls, () => act(fixture))

const CASES: [event: string, act: (fixture: TwoBrokers) => unknown, code: number, state: string][] = [
  ['a topic is recreated', afterPlan((fixture) => fixture.recreate('a')), 0, `a ${DONE}`],
  ['a topic is deleted', afterPlan((fixture) => deleteTopics(fixture.client, ['a'])), 0, DONE],
  [
    'a user is deleted',
    afterPlan((fixture) => deleteUserCredential(fixture.client, { user: 'ann', mechanism: 'SCRAM-SHA-512' })),
    0,
    DONE,
  ],
  [
    'another creates the new topic',
    afterPlan((fixture) => fixture.fill('new')),
    5,
    `a b new; ann:256 ann:512; ${ACLS}`,
  ],
  ['a topic is hidden', afterPlan((fixture) => fixture.deny('all topic a')), 6, `b new; ann:256 ann:512; ${ACLS}`],
  [
    'a topic may not be deleted',
    afterPlan((fixture) => fixture.deny('delete cluster').then(() => fixture.deny('delete topic b'))),
    6,
    `b new; ann:256 ann:512; ${ACLS}`,
  ],
  [
    'an ACL may not be created',
    afterPlan((fixture) => fixture.deny('alter cluster')),
    6,
    'a b; ann:256 ann:512; ann allow,ann deny',
  ],
  [
    'a user cannot be deleted',
    (fixture) => fixture.faults.reject(AlterUserScramCredentials),
    1,
    `new; ann:256 ann:512; ${ACLS}`,
  ],
  [
    'the second ACL cannot be deleted',
    (fixture) => fixture.faults.before(DeleteAcls, async () => fixture.faults.reject(DeleteAcls)),
    1,
    'new; ann:256; ann deny,bob deny',
  ],
]

async function addUser({ client }: TwoBrokers): Promise<void> {
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    await setUserCredential(client, { user: 'ann', mechanism, password: 'x' })
}

for (const [event, act, code, state] of CASES) {
  test(
    `pruning ${code === 0 ? 'completes' : 'stops'} if ${event}`,
    onTwoBrokers(async (fixture) => {
      await createTopics(fixture.client, [{ name: 'a' }, { name: 'b' }])
      await createAcls(fixture.client, ['ann allow all topic x', 'ann deny write topic x'].map(aclOf))
      await addUser(fixture)
      act(fixture)
      assert.match(
        await commandLine(fixture)(APPLY, { code, file: FILE }),
        code === 0 ? /Made 7 changes/ : /Stopped after \d of 7/,
      )
      const acls = (await fixture.acls()).map((text) => text.split(' ', 2).join(' '))
      assert.equal([await fixture.topics(), await fixture.users(), acls].join('; '), state)
    }),
  )
}

test(
  'no credential of the user of the command is pruned',
  onTwoBrokers(async (fixture) => {
    await addUser(fixture)
    const planAs = (username: string) => {
      const planning = {
        client: fixture.client,
        prune: new Set(['users']),
        context: { clientSettings: { sasl: { username } } },
      }
      return userChanges([], planning as unknown as UserPlanning)
    }
    await assert.rejects(planAs('ann'), /would delete "ann"/)
    assert.equal((await planAs('bob')).length, 2)
  }),
)

test(
  'a throttle is not pruned, and neither is a topic whose protection cannot be read',
  onTwoBrokers(async (fixture) => {
    const apply = (options: string, topics: string, code = 0) =>
      commandLine(fixture)(`apply /file ${options}`, { code, file: `topics: [${topics}]` })
    for (const factor of [1, 2])
      assert.match(
        await apply('--json', `{ name: a, replicationFactor: ${factor} }`),
        new RegExp(`replication factor ${factor}`),
      )
    await apply('--execute', '{ name: a, settings: { leader.replication.throttled.replicas: "*" } }')
    assert.equal(await apply('--prune settings', '{ name: a }'), 'Nothing to change.\n')
    fixture.faults.once(DescribeConfigs, async () => ({ results: [{ errorCode: -1 }] }))
    await apply('--prune topics --execute', '', 1)
    assert.equal(await fixture.topics(), 'a')
  }),
)

test(
  'an ACL that differs from a listed one in any field is pruned, and no other',
  onTwoBrokers(async (fixture) => {
    const listed = aclOf('bob deny read topic x')
    const differences = [
      {},
      { principal: 'User:ann' },
      { permission: 'allow' },
      { operation: 'all' },
      { resourceType: 'group' },
      { resourceName: 'y' },
      { patternType: 'prefixed' },
      { host: '10.0.0.1' },
    ] as const
    await createAcls(
      fixture.client,
      differences.map((difference) => ({ ...listed, ...difference })),
    )
    await commandLine(fixture)('apply /file --prune acls --execute', {
      file: 'acls: [{ principal: User:bob, deny: read, topic: x }]',
    })
    assert.deepEqual(await listAcls(fixture.client), [listed])
  }),
)

test(
  'nothing is pruned without --execute, or if the file lacks the section of any named kind',
  onTwoBrokers(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'a' }])
    await addUser(fixture)
    for (const [options, file, code] of [
      ['topics,users --json', 'topics: []\nusers: []', 0],
      ['topics,users --execute', 'topics: []', 2],
      ['users,acls --execute', 'users: []', 2],
      ['users,settings --execute', 'users: []', 2],
    ] as const)
      await commandLine(fixture)(`apply /file --prune ${options}`, { code, file })
    assert.deepEqual([await fixture.topics(), await fixture.users()], ['a', 'ann:256 ann:512'])
  }),
)

test(
  'ACLs are created in one request for each permission, and a partial failure counts those that were created',
  onTwoBrokers(async (fixture) => {
    const requests: string[] = []
    fixture.faults.on(CreateAcls, async ({ creations }, send) => {
      requests.push(creations.map(({ resourceName }) => resourceName).join(''))
      const response = await send()
      if (creations.length === 3) setError(response.results[1], 'POLICY_VIOLATION')
      return response
    })
    const file =
      'acls: [{ principal: User:a, allow: read, topic: [a, b, c] }, { principal: User:a, deny: read, topic: [d, e, d] }]'
    assert.match(
      await commandLine(fixture)('apply /file --execute', { code: 1, file }),
      /Stopped after 4 of 5.*POLICY_VIOLATION/s,
    )
    assert.deepEqual(requests, ['de', 'abc'])
  }),
)
