import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { TestProvider } from '../../../testing/identity-provider.ts'
import { KeySetError } from './json-web-token.ts'
import { KeyEndpoint, KeyFile, KeysPendingError, UNKNOWN_KEY_MS } from './keys.ts'

const REFRESH_MS = 600_000

function endpoint() {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const provider = { text: new TestProvider('one').keySet() as string | null, asked: 0 }
  const keys = new KeyEndpoint({
    address: 'https://provider/keys',
    load: async () => {
      provider.asked++
      if (provider.text !== null) return provider.text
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
  return { time, provider, keys, logged }
}

test('loads the provider’s keys, and refreshes them at each interval', async () => {
  const { time, provider, keys } = endpoint()
  using _ = keys
  assert.throws(() => keys.keysNamed('one'), KeysPendingError)
  await time.settle()
  assert.equal(keys.keysNamed('one').length, 1)
  assert.equal(keys.keysNamed(null).length, 1)
  provider.text = new TestProvider('two').keySet()
  await time.run(REFRESH_MS)
  assert.equal(keys.keysNamed('two').length, 1)
  assert.deepEqual(keys.keysNamed('one'), [])
  assert.equal(provider.asked, 2)
})

test('an unknown key ID triggers a rate-limited JWKS refresh', async () => {
  const { time, provider, keys } = endpoint()
  using _ = keys
  await time.settle()
  await time.run(UNKNOWN_KEY_MS)
  provider.text = new TestProvider('two').keySet()
  assert.throws(() => keys.keysNamed('two'), KeysPendingError)
  await time.settle()
  assert.equal(keys.keysNamed('two').length, 1)
  for (let i = 0; i < 100; i++) assert.deepEqual(keys.keysNamed(`invented ${i}`), [])
  assert.equal(provider.asked, 2)
})

test('refreshes the keys before it rejects a token with an unknown key', async () => {
  const { time, provider, keys } = endpoint()
  using _ = keys
  await time.settle()
  await time.run(1)
  assert.throws(() => keys.keysNamed('wrong'), KeysPendingError)
  provider.text = new TestProvider('two').keySet()
  // This token arrives shortly after a refresh, which another token may have triggered.
  assert.throws(() => keys.keysNamed('two'), KeysPendingError)
  await time.run(UNKNOWN_KEY_MS)
  assert.throws(() => keys.keysNamed('two'), KeysPendingError)
  await time.settle()
  assert.equal(keys.keysNamed('two').length, 1)
  assert.deepEqual(keys.keysNamed('wrong'), [])
  assert.equal(provider.asked, 2)
})

test('retains the cached keys while the provider is unavailable, and logs the failure once', async () => {
  const { time, provider, keys, logged } = endpoint()
  using _ = keys
  await time.settle()
  provider.text = null
  await time.run(2 * REFRESH_MS)
  assert.equal(keys.keysNamed('one').length, 1)
  assert.throws(() => keys.keysNamed('two'), KeysPendingError)
  assert.deepEqual(logged(), ['Cannot load the keys from https://provider/keys: it is away'])
  provider.text = new TestProvider('two').keySet()
  await time.run(60_000)
  assert.equal(keys.keysNamed('two').length, 1)
  assert.deepEqual(logged(), ['Loaded the keys from https://provider/keys after earlier failures'])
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
