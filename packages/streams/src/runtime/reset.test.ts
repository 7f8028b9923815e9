import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteAcls, deleteGroups, deleteTopics } from '@ottla/client/admin'
import { onTwoBrokers, reasonOf, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { type CatalogEntry, COMMITTED, readCatalog, writeCatalog } from './catalog.ts'
import { planReset } from './reset.ts'

const APP = { applicationId: 'app', signal: new AbortController().signal }
const STATES = { x: 'table aggregation', 'x-rows': 'table', y: 'aggregation' }
const ALL = 'catalog x x-rows y'

/** The application has read `a`. The topic `app-foreign` only looks like one of its own. */
async function addApplication({ client, commit }: TwoBrokers): Promise<void> {
  const entries = Object.entries(STATES).map(([name, kind]) => {
    return [`app-${name}-changelog`, { type: 'state', name, descriptor: { kind } } as CatalogEntry] as const
  })
  await createTopics(
    client,
    ['a', 'app-foreign', 'app-catalog', ...entries.map(([name]) => name)].map((name) => ({ name, assignments: [[1]] })),
  )
  await writeCatalog(client, new Map([...entries, [COMMITTED, { type: 'committed' }]]), APP)
  await commit('app', 'a0=0')
}

const short = (names: readonly string[]) =>
  names
    .map((name) => name.replaceAll(/^app-|-changelog$/g, ''))
    .sort()
    .join(' ')
const denyOne = (fixture: TwoBrokers) =>
  fixture.deny('delete cluster').then(() => fixture.deny('delete topic app-x-rows-changelog'))

const CASES: [
  event: string,
  state: string | undefined,
  act: (fixture: TwoBrokers) => unknown,
  result: RegExp,
  deleted: string,
  left: string,
][] = [
  [
    'a topic is gone',
    undefined,
    (fixture) => deleteTopics(fixture.client, ['app-x-changelog']),
    /done/,
    `app ${ALL}`,
    '',
  ],
  ['the group is gone', undefined, (fixture) => deleteGroups(fixture.client, ['app']), /done/, `app ${ALL}`, ''],
  ['an instance starts', undefined, (fixture) => fixture.join('app', 'a'), /NON_EMPTY_GROUP/, '', ALL],
  ['a topic is denied', undefined, denyOne, /TOPIC_AUTHORIZATION_FAILED/, 'app x y', 'catalog x-rows'],
  ['another group starts', 'y', (fixture) => fixture.join('other', 'a'), /done/, 'y', 'catalog x x-rows'],
  [
    'the response is lost',
    'x-rows',
    (fixture) => fixture.faults.loseResponse(DeleteTopics),
    /done/,
    'x x-rows',
    'catalog y',
  ],
  ['an instance starts', 'x', (fixture) => fixture.join('app', 'a'), /it is running on/, '', ALL],
  ['the group is hidden', 'x', (fixture) => fixture.deny('describe group app'), /GROUP_AUTHORIZATION_FAILED/, '', ALL],
  ['a topic is denied', 'x', denyOne, /TOPIC_AUTHORIZATION_FAILED/, 'x', 'catalog x-rows y'],
]

for (const [event, state, act, result, deleted, left] of CASES) {
  test(
    `the reset of ${state ? 'one state' : 'an application'} reports what it deletes if ${event} after the plan`,
    onTwoBrokers(async (fixture) => {
      await addApplication(fixture)
      const reported: string[] = []
      const plan = await planReset(fixture.client, { ...APP, state, onDeleted: (_, name) => reported.push(name) })
      await act(fixture)
      const outcome = await plan.execute().then(() => 'done', reasonOf)
      assert.match(outcome, result)
      await deleteAcls(fixture.client, [{}])
      assert.equal(short(reported), deleted)
      assert.equal(short((await fixture.topics()).split(' ')), short(`a foreign ${left}`.trim().split(' ')))
      assert.equal(await fixture.committed('app'), reported.includes('app') ? '' : 'a0=0')
      if (left === '') return
      // After a failure, the catalog still lists everything, so that the next reset completes this one.
      const listed = short([...(await readCatalog(fixture.client, APP)).keys()])
      assert.equal(listed, (outcome === 'done' ? left : ALL).replace('catalog', COMMITTED))
    }),
  )
}
