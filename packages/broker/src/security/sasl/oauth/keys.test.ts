import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { TaskHealth } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { TestProvider } from '../../../testing/identity-provider.ts'
import { KeySetError } from './json-web-token.ts'
import { ABSENT_KEY_MS, KeyEndpoint, KeyFile, KeysPendingError, REFRESH_GAP_MS, REFRESH_WAIT_MS_MAX } from './keys.ts'

const REFRESH_MS = 600_000

function endpoint(text: string | null = new TestProvider('one').keySet()) {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const provider = { text, asked: 0, delayMs: 0 }
  const keys = new KeyEndpoint({
    address: 'https://provider/keys',
    load: async () => {
      provider.asked++
      const { text, delayMs } = provider
      if (delayMs > 0) await time.sleep(delayMs)
      if (text !== null) return text
      throw new NetworkError('it is away', 'ECONNREFUSED')
    },
    refreshMs: REFRESH_MS,
    retryBackoffMs: 100,
    retryMsMax: 1000,
    clock: time,
    timers: time,
    logger,
  })
  const logged = () => logger.lines.splice(0).map(({ message }) => message)
  /** Returns the number of keys with each ID after this time, `pending` for a failure, or `waiting`. */
  const lookUp = async (ids: readonly (string | null)[], waitMs = 0): Promise<string> => {
    const results: unknown[] = ids.map(() => 'waiting')
    for (const [i, id] of ids.entries())
      Promise.resolve(keys.keysNamed(id)).then(
        ({ length }) => (results[i] = length),
        (error) => (results[i] = error instanceof KeysPendingError ? 'pending' : error),
      )
    await time.settle()
    await time.run(waitMs)
    return results.join()
  }
  return { time, provider, keys, logged, lookUp }
}

test('loads the provider’s keys, and refreshes them at each interval', async () => {
  const { time, provider, keys, lookUp } = endpoint()
  using _ = keys
  assert.equal(await lookUp(['one', null]), '1,1')
  assert.ok(Array.isArray(keys.keysNamed('one')), 'a known key needs no promise')
  provider.text = new TestProvider('two').keySet()
  await time.run(REFRESH_MS)
  assert.deepEqual([await lookUp(['two']), provider.asked], ['1', 2])
  assert.equal(await lookUp(['one'], REFRESH_GAP_MS), '0')
})

test('the first token of a new key is accepted, also right after a refresh and beside a client with an old token', async () => {
  const { provider, keys, lookUp } = endpoint()
  using _ = keys
  assert.equal(await lookUp(['retired'], REFRESH_GAP_MS), '0')
  provider.text = new TestProvider('two').keySet()
  provider.delayMs = 2_500
  assert.equal(await lookUp(['retired', 'two'], REFRESH_GAP_MS + 2_500), '0,1')
})

test('unknown key IDs share their refreshes, and one that was not found causes no other for a while', async () => {
  const { time, provider, keys, lookUp } = endpoint()
  using _ = keys
  await time.settle()
  const invented = Array.from({ length: 100 }, (_, i) => `invented ${i}`)
  assert.match(await lookUp(invented, REFRESH_GAP_MS - 1), /^(waiting,?)+$/)
  assert.deepEqual([await lookUp(['late'], 1), provider.asked], ['0', 2])
  provider.text = new TestProvider('late').keySet()
  await time.run(ABSENT_KEY_MS - 1)
  assert.deepEqual([await lookUp(['late'], 1), provider.asked], ['0', 2])
  assert.deepEqual([await lookUp(['late']), provider.asked], ['1', 3])
})

test('refreshes the keys before it rejects a token with an unknown key', async () => {
  const { time, provider, keys, lookUp } = endpoint()
  using _ = keys
  await time.run(REFRESH_GAP_MS)
  provider.delayMs = 500
  assert.equal(await lookUp(['wrong'], 100), 'waiting')
  // The running refresh has missed this key.
  provider.text = new TestProvider('two').keySet()
  assert.deepEqual([await lookUp(['two', 'other'], REFRESH_GAP_MS + 500), provider.asked], ['1,0', 3])
})

test('a token waits for a silent provider only for a while, and its key is not taken for absent', async () => {
  const { time, provider, keys, lookUp } = endpoint()
  using _ = keys
  await time.run(REFRESH_GAP_MS)
  Object.assign(provider, { text: new TestProvider('two').keySet(), delayMs: REFRESH_WAIT_MS_MAX + 1 })
  assert.equal(await lookUp(['two'], REFRESH_WAIT_MS_MAX), 'pending')
  assert.equal(await lookUp(['two'], 1), '1')
})

test('retains the cached keys while the provider is unavailable, and logs the failure once', async () => {
  const { time, provider, keys, logged, lookUp } = endpoint()
  using _ = keys
  await time.settle()
  provider.text = null
  await time.run(2 * REFRESH_MS)
  assert.equal(await lookUp(['one', 'two']), '1,pending')
  assert.deepEqual(logged(), ['Cannot load the keys from https://provider/keys: it is away'])
  provider.text = new TestProvider('two').keySet()
  await time.run(REFRESH_GAP_MS)
  assert.equal(await lookUp(['two']), '1')
  assert.deepEqual(logged(), ['Loaded the keys from https://provider/keys after earlier failures'])
})

test('keys are missing from the start until the first load, but not after a later failure', async () => {
  const time = new FakeTime()
  const health = new TaskHealth(time)
  const logger = new MemoryLogger()
  let text: string | null = null
  const open = () =>
    new KeyEndpoint({
      address: 'https://provider/key',
      load: async () => text ?? Promise.reject(new NetworkError('status 404', 'EPROTO')),
      refreshMs: REFRESH_MS,
      retryBackoffMs: 100,
      retryMsMax: 1000,
      clock: time,
      timers: time,
      logger: health.observing(logger),
    })
  const isPaging = () => health.failures().some(({ task }) => task === 'oauth-keys-missing')
  {
    using removed = open()
    assert.match(removed.problem!, /the request is still running/)
    await time.run(1000)
    assert.equal(isPaging(), true)
  }
  assert.equal(isPaging(), false)
  using keys = open()
  await time.run(500)
  assert.match(keys.problem!, /provider\/key have never been loaded: status 404\. Check/)
  assert.equal(isPaging(), false, 'A short outage does not page')
  await time.run(60_000)
  assert.equal(isPaging(), true)
  text = new TestProvider('one').keySet()
  await time.run(3_000)
  assert.deepEqual([keys.problem, health.failures()], [null, []])
  text = null
  await time.run(2 * REFRESH_MS)
  assert.deepEqual([keys.problem, health.failures().map(({ task }) => task)], [null, ['oauth-keys']])
  const errors = logger.lines.filter(({ fields }) => fields['event'] === 'oauth.keys-missing')
  assert.equal(errors.length, 2, 'Each of the two endpoints reports it once')
})

test('a failed refresh is repeated within seconds only while there are no keys', async () => {
  const { time, provider, keys } = endpoint()
  using _ = keys
  await time.settle()
  provider.text = null
  await time.run(REFRESH_MS + 1_000)
  const { asked } = provider
  await time.run(29_000)
  assert.equal(provider.asked, asked)
  await time.run(1_000)
  assert.ok(provider.asked > asked)

  const unloaded = endpoint(null)
  using missing = unloaded.keys
  await unloaded.time.run(1_000)
  unloaded.provider.text = new TestProvider().keySet()
  await unloaded.time.run(2_000)
  assert.equal(missing.problem, null)
})

test('stops refreshing after disposal', async () => {
  const { time, provider, keys } = endpoint()
  provider.text = null
  await time.settle()
  keys[Symbol.dispose]()
  await time.run(2 * REFRESH_MS)
  assert.equal(provider.asked, 1)
})

test('retains the cached keys while the key file is inaccessible', () => {
  const logger = new MemoryLogger()
  let isInReach = true
  const reach = <T>(found: T): T => {
    if (isInReach) return found
    throw new DiskError('Cannot reach /keys/set.json', 'EACCES')
  }
  const file = { size: 1, modifiedMs: 1, modifiedNs: 1n }
  const text = Buffer.from(new TestProvider('one').keySet())
  const files = { stat: () => reach(file), readFile: () => reach(text) }
  const keys = new KeyFile('/keys/set.json', { files, logger })
  isInReach = false
  assert.equal(keys.keysNamed('one').length, 1)
  assert.equal(keys.keysNamed('one').length, 1)
  assert.equal(logger.lines.length, 1)
})

test('reloads a changed key file at the next authentication, and ignores an invalid key file', () => {
  const time = new FakeTime()
  const files = new MemoryDisk({ clock: time })
  const logger = new MemoryLogger()
  files.makeDirectory('/keys')
  const write = (text: string) => files.replaceFile('/keys/set.json', Buffer.from(text))
  write('{}')
  assert.throws(() => new KeyFile('/keys/set.json', { files, logger }), KeySetError)
  write(new TestProvider('one').keySet())
  const keys = new KeyFile('/keys/set.json', { files, logger })
  assert.equal(keys.keysNamed('one').length, 1)
  time.advance(5)
  write(new TestProvider('two').keySet())
  assert.equal(keys.keysNamed('two').length, 1)
  time.advance(5)
  write('')
  assert.equal(keys.keysNamed('two').length, 1)
  assert.equal(keys.keysNamed('two').length, 1)
  assert.equal(logger.lines.filter(({ level }) => level === 'warn').length, 1)
})
