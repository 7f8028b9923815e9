import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { KnownPermissions, onGroup, onTopic } from './known-permissions.ts'

async function start(rule: string) {
  const { broker, time, open } = await fakeCluster()
  const state = { readable: ['a'], asked: 0 }
  broker.on(ExplainAccess, ({ checks }) => {
    state.asked += checks.length
    const decisions = checks.map(({ resourceName, resourceType }) => {
      return { isAllowed: state.readable.includes(resourceName), rule, resourceType, superUser: null, acls: [] }
    })
    return { errorCode: 0, errorMessage: null, principal: 'User:ann', groups: [], host: '', decisions }
  })
  const client = await open()
  const permissions = new KnownPermissions(time)
  const readable = (...names: string[]) =>
    time.until(permissions.filter(client, names, (name) => onTopic('read', name)))
  return {
    broker,
    time,
    state,
    client,
    permissions,
    readable,
    [Symbol.asyncDispose]: () => client[Symbol.asyncDispose](),
  }
}

test('asks once for each permission, notices a change within seconds, and keeps its answers while no broker responds', async () => {
  await using started = await start('allow-acl')
  const { broker, time, state, readable } = started
  assert.deepEqual([await readable('a', 'b', 'a'), await readable('b'), state.asked], [['a', 'a'], [], 2])
  state.readable = ['b']
  time.advance(2_000)
  assert.deepEqual(await readable('a', 'b'), ['b'])
  broker.hang()
  time.advance(2_000)
  assert.deepEqual(await readable('a', 'b', 'unknown'), ['b', 'unknown'])
})

test('a super user is not asked about again', async () => {
  await using started = await start('super-user')
  assert.deepEqual([await started.readable('a'), await started.readable('b'), started.state.asked], [['a'], ['b'], 1])
})

test('an answer lasts two seconds, and that of an unrestricted user five minutes', async () => {
  for (const [rule, lastsMs] of [
    ['allow-acl', 2_000],
    ['super-user', 300_000],
    ['no-authorizer', 300_000],
  ] as const) {
    await using started = await start(rule)
    const { time, state, readable } = started
    const askedAfter = async (ms: number): Promise<number> => {
      time.stall(ms)
      time.jumpWall(1e9)
      await readable('a')
      return state.asked
    }
    assert.deepEqual([await askedAfter(1), await askedAfter(lastsMs - 1), await askedAfter(1)], [1, 1, 2])
  }
})

test('a broker that has failed to answer is not asked for two seconds, and Apache Kafka not for five minutes', async (t) => {
  for (const [isKafka, pauseMs] of [
    [false, 2_000],
    [true, 300_000],
  ] as const) {
    const { broker, time, open } = await fakeCluster()
    if (!isKafka)
      broker.on(ExplainAccess, () => ({
        errorCode: 31,
        errorMessage: null,
        principal: '',
        groups: [],
        host: '',
        decisions: [],
      }))
    const client = await open()
    const asking = t.mock.method(client.connections, 'any')
    const permissions = new KnownPermissions(time)
    const isAskedAfter = async (ms: number): Promise<boolean> => {
      time.stall(ms)
      asking.mock.resetCalls()
      assert.equal(await time.until(permissions.allowsOnCluster(client, 'describe')), true)
      return asking.mock.callCount() > 0
    }
    assert.deepEqual(
      [await isAskedAfter(1), await isAskedAfter(pauseMs - 1), await isAskedAfter(1)],
      [true, false, true],
    )
  }
})

test('answers are kept apart by operation, type and name', async () => {
  await using started = await start('allow-acl')
  const { time, state, client, permissions } = started
  const needs = [onTopic('read', 'a'), onTopic('write', 'a'), onGroup('read', 'a'), onGroup('read', 'b')]
  assert.deepEqual(await Array.fromAsync(needs, (need) => time.until(permissions.allows(client, need))), [
    true,
    true,
    true,
    false,
  ])
  assert.deepEqual([await time.until(permissions.allowsOnCluster(client, 'alter')), state.asked], [false, 5])
})
