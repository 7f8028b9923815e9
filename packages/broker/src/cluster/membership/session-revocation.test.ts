import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type CommitRequest, emptyImage, encodeSession, StoreBroken } from '@ottla/metadata'
import { controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
import { planRevocation, SessionRevocation } from './session-revocation.ts'

/** Sets up a controller and a second broker, and records the session revocations that they commit to the store. */
async function suspect(
  brokerId: number,
  change?: (fixture: Awaited<ReturnType<typeof controllerFixture>>) => Promise<void>,
  isStopping = false,
) {
  const fixture = await controllerFixture({ others: [plaintext(2)] })
  const commits: CommitRequest[] = []
  const store = {
    commit: async (request: CommitRequest) => {
      commits.push(request)
      await change?.(fixture)
      return fixture.store.commit(request)
    },
  }
  const logger = new MemoryLogger()
  const suspicions = new SessionRevocation({ store, watcher: fixture.watcher, logger, isStopping: () => isStopping })
  await suspicions.connectionRefused(brokerId)
  return { fixture, commits, logger, suspicions }
}

const SESSION = { key: 'alive/2', revision: 31 }
const TERM = { key: 'controller', revision: 17 }

for (const [rule, controllerId, ifRevision] of [
  ['removes only the session that it has seen', 1, [SESSION]],
  ['of the controller also ends the term that it has seen', 2, [SESSION, TERM]],
] as const) {
  test(`a revocation ${rule}`, () => {
    const plan = planRevocation({ ...emptyImage, controllerId, controllerEpoch: 17 }, 2, 31)
    assert.deepEqual(plan, { ifRevision, puts: [], deletes: ifRevision.map(({ key }) => key) })
  })
}

for (const [isStopping, level] of [
  [false, 'warn'],
  [true, 'debug'],
] as const) {
  test(`a revocation that fails is logged at level ${level}, and is not retried`, async () => {
    const { fixture, commits, logger, suspicions } = await suspect(
      2,
      () => Promise.reject(new StoreBroken()),
      isStopping,
    )
    await using _one = fixture
    await suspicions.connectionRefused(2)
    const lines = logger.lines.map((line) => [line.level, line.fields['event'], line.fields['brokerId']])
    assert.deepEqual(lines, [
      [level, 'session.revoked', 2],
      [level, 'session.revocation-failed', 2],
    ])
    assert.equal(commits.length, 1)
  })
}

test('revokes the session of a broker that refuses connections, and the broker starts a new session if it is still running', async () => {
  const { fixture, commits } = await suspect(2)
  await using one = fixture
  assert.deepEqual(commits[0]!.deletes, ['alive/2'])
  const before = one.image().brokers.get(2)!.epoch
  await one.timers.run(1000)
  assert.equal(one.image().sessions.has(2), true)
  assert.deepEqual([one.image().brokers.get(2)!.fenced, one.image().brokers.get(2)!.epoch], [false, before])
})

test('the warning names the advertised address, because a running broker may have a wrong one', async () => {
  const { fixture, logger } = await suspect(2)
  await using _one = fixture
  const { host, port } = plaintext(2).listeners[0]!
  assert.match(logger.lines[0]!.message, /If it is running, check its advertised\.listeners/)
  assert.deepEqual(logger.lines[0]!.fields['advertised'], [`${host}:${port}`])
})

test('logs a warning when a peer refuses connections, unless the local broker or the peer is in controlled shutdown', async () => {
  const warnings = async (isStopping: boolean, isOtherStopping: boolean) => {
    const { fixture, logger, suspicions } = await suspect(9, undefined, isStopping)
    await using one = fixture
    const value = encodeSession({ incarnation: 'another', stopping: isOtherStopping })
    await one.store.commit({ ifRevision: [], puts: [{ key: 'alive/2', value }], deletes: [] })
    await one.watcher.until(({ sessions }) => sessions.get(2)?.incarnation === 'another')
    await suspicions.connectionRefused(2)
    return logger.lines.filter(({ level }) => level === 'warn').length
  }
  assert.deepEqual([await warnings(false, false), await warnings(true, false), await warnings(false, true)], [1, 0, 0])
})

test('revokes a session at most once per incarnation if a live broker keeps refusing connections', async () => {
  const { fixture, commits, suspicions } = await suspect(2)
  await using one = fixture
  await one.timers.run(1000)
  await suspicions.connectionRefused(2)
  assert.equal(commits.length, 1)
  assert.equal(one.image().sessions.has(2), true)
  const value = encodeSession({ incarnation: 'another', stopping: false })
  await one.store.commit({ ifRevision: [], puts: [{ key: 'alive/2', value }], deletes: [] })
  await one.watcher.until(({ sessions }) => sessions.get(2)?.incarnation === 'another')
  await suspicions.connectionRefused(2)
  assert.equal(commits.length, 2)
})

test('revoking the session of a controller that refuses connections also ends the controller’s term', async () => {
  const { fixture, commits } = await suspect(1)
  await using one = fixture
  assert.deepEqual(commits[0]!.deletes.toSorted(), ['alive/1', 'controller'])
  const epoch = commits[0]!.ifRevision.find(({ key }) => key === 'controller')!.revision
  await one.timers.run(20_000)
  assert.ok(one.controller.isActive && one.image().controllerEpoch > epoch, 'the broker is elected controller again')
})

test('revokes the session of a broker that has not registered yet', async () => {
  const { fixture, commits, suspicions } = await suspect(9)
  await using one = fixture
  const value = encodeSession({ incarnation: 'first', stopping: false })
  await one.store.commit({ ifRevision: [], puts: [{ key: 'alive/9', value }], deletes: [] })
  await one.watcher.until(({ sessions }) => sessions.has(9))
  await suspicions.connectionRefused(9)
  assert.deepEqual(commits[0]?.deletes, ['alive/9'])
})

test('revokes nothing if the broker has no session', async () => {
  const { fixture, commits, logger } = await suspect(9)
  await using _one = fixture
  assert.deepEqual([commits, logger.lines], [[], []])
})

test('does not revoke a session that began after the connection was refused', async () => {
  let revision = 0
  const { fixture } = await suspect(2, async (one) => {
    const { value } = (await one.store.read('alive/2')).entries[0]!
    const outcome = await one.store.commit({ ifRevision: [], puts: [{ key: 'alive/2', value }], deletes: [] })
    if (outcome.type === 'committed') revision = outcome.revision
  })
  await using one = fixture
  assert.ok(revision > 0)
  assert.equal((await one.store.read('alive/2')).entries[0]!.revision, revision)
})
