/** The faults that Google's and Azure's stores must both survive. */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { bytesSource, type ObjectStore } from '../objects/object-store.ts'
import type { SkippingTimers } from './cloud-fixture.ts'
import type { Fault, FaultyServer } from './faulty-server.ts'

export interface RestFixture {
  /** A store that has passed its probe. */
  readonly store: ObjectStore
  readonly server: FaultyServer
  readonly timers: SkippingTimers
}

export interface RestRequests {
  /** Matches the request that stores the object `a`, for each size. */
  readonly commits: { readonly small: RegExp; readonly large: RegExp }
  /** Matches the upload of a part. */
  readonly part: RegExp
  readonly throttling: { readonly status: number; readonly code: string }
}

type MakeFixture = (t: TestContext) => Promise<RestFixture>

const CONTENTS = { small: Buffer.alloc(1_000, 'small'), large: Buffer.alloc(5_500_000, 'a large one') }
const SMALL = bytesSource(CONTENTS.small)
const WHOLE = { position: 0, bytesMax: 100_000_000 }

export function restContract(name: string, fixture: MakeFixture, requests: RestRequests): void {
  describe(name, () => {
    uploads(fixture, requests)
    throttling(fixture, requests)
    connections(fixture)
  })
}

function uploads(fixture: MakeFixture, { commits, part }: RestRequests): void {
  test('an upload keeps its parts through an outage of a minute, and gives them up in the end', async (t) => {
    const { server, store, timers } = await fixture(t)
    const outage = (durationMs: number): void => {
      const endMs = timers.nowMs + durationMs
      const afterwards = (): void => {
        if (timers.nowMs < endMs) server.failNext(fault)
      }
      const fault: Fault = { request: commits.large, kind: 'refuse', status: 503, afterwards }
      server.failNext(fault)
    }
    outage(65_000)
    await store.put('a', bytesSource(CONTENTS.large))
    assert.ok((await store.get('a', WHOLE)).content.equals(CONTENTS.large))
    outage(Number.POSITIVE_INFINITY)
    await assert.rejects(store.put('a', bytesSource(CONTENTS.large)), { failure: 'unavailable' })
  })

  for (const size of ['small', 'large'] as const) {
    const source = bytesSource(CONTENTS[size])

    test(`a conditional put of a ${size} object succeeds even if the response is lost`, async (t) => {
      const { server, store } = await fixture(t)
      server.failNext({ request: commits[size], kind: 'lose' })
      const first = await store.put('a', source, { onlyIfAbsent: true })
      server.failNext({ request: commits[size], kind: 'lose' })
      const second = await store.put('a', source, { ifMatch: first })
      assert.notEqual(first, second)
      const { content, version } = await store.get('a', WHOLE)
      assert.ok(content.equals(CONTENTS[size]))
      assert.equal(version, second)
    })

    test(`a put of a ${size} object keeps its conditions`, async (t) => {
      const { store } = await fixture(t)
      const old = await store.put('a', SMALL)
      const version = await store.put('a', bytesSource(Buffer.from('new')))
      for (const condition of [{ onlyIfAbsent: true }, { ifMatch: old }]) {
        await assert.rejects(store.put('a', source, condition), { failure: 'precondition-failed' })
      }
      assert.equal((await store.get('a', WHOLE)).version, version)
    })

    test(`a ${size} object that is changed on the way is sent again`, async (t) => {
      const { server, store } = await fixture(t)
      let corrupted = 0
      server.failNext({
        request: size === 'small' ? commits.small : part,
        kind: 'corrupt',
        afterwards: () => corrupted++,
      })
      await store.put('a', source)
      assert.equal(corrupted, 1)
      assert.ok((await store.get('a', WHOLE)).content.equals(CONTENTS[size]))
    })
  }

  test('a put reports an unknown outcome if its response is lost and the object is then overwritten', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext({ request: commits.small, kind: 'lose', afterwards: () => store.put('a', SMALL) })
    await assert.rejects(store.put('a', SMALL, { onlyIfAbsent: true }), {
      failure: 'unavailable',
      message: /Cannot determine whether object ".*a" was stored/,
    })
  })

  test('concurrent uploads in parts to one key do not mix their bytes', async (t) => {
    const { store } = await fixture(t)
    const contents = ['one', 'other'].map((text) => Buffer.alloc(CONTENTS.large.length, text))
    const versions = await Promise.all(contents.map((content) => store.put('a', bytesSource(content))))
    const { content, version } = await store.get('a', WHOLE)
    assert.ok(content.equals(contents[versions.indexOf(version)]!))
  })
}

function throttling(fixture: MakeFixture, requests: RestRequests): void {
  const throttled: Fault = { request: requests.commits.small, kind: 'refuse', ...requests.throttling }

  test('a throttled put is retried after at least a second', async (t) => {
    const { server, store, timers } = await fixture(t)
    const startMs = timers.nowMs
    server.failNext(throttled)
    await store.put('a', SMALL, { onlyIfAbsent: true })
    assert.ok(timers.nowMs - startMs >= 1_000)
  })

  test('lasting throttling is reported as unavailable, and not as a failed condition', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext(...Array.from({ length: 5 }, () => throttled))
    const message = new RegExp(requests.throttling.code)
    await assert.rejects(store.put('a', SMALL, { onlyIfAbsent: true }), { failure: 'unavailable', message })
  })
}

function connections(fixture: MakeFixture): void {
  test('an interrupted download resumes, or restarts if the object was replaced', async (t) => {
    const { server, store } = await fixture(t)
    await store.put('a', SMALL)
    server.requests.length = 0
    server.failNext({ request: /^GET/, kind: 'cut' })
    assert.deepEqual((await store.get('a', { position: 2, bytesMax: 900 })).content, CONTENTS.small.subarray(2, 902))
    assert.equal(server.requests.length, 2)

    const replacement = Buffer.alloc(1_000, 'new')
    server.failNext({ request: /^GET/, kind: 'cut', afterwards: () => store.put('a', bytesSource(replacement)) })
    assert.deepEqual((await store.get('a', WHOLE)).content, replacement)
  })

  test('every kind of request is retried after a server error and a lost response', async (t) => {
    const { server, store } = await fixture(t)
    const failing = <T>(call: () => Promise<T>): Promise<T> => {
      server.failNext({ request: /./, kind: 'refuse' }, { request: /./, kind: 'lose' })
      return call()
    }
    await failing(() => store.put('a', SMALL))
    assert.equal((await failing(() => store.get('a', WHOLE))).size, SMALL.size)
    assert.equal((await failing(() => store.list(''))).length, 1)
    await failing(() => store.delete(['a']))
    assert.deepEqual(await store.list(''), [])
  })

  test('every call reports an outage as unavailable, and works after it', async (t) => {
    const { server, store } = await fixture(t)
    server.isDown = true
    for (const call of [
      () => store.put('a', SMALL),
      () => store.get('a', WHOLE),
      () => store.list(''),
      () => store.delete(['a']),
    ]) {
      await assert.rejects(call, { failure: 'unavailable', message: /ECONNRESET/ })
    }
    server.isDown = false
    await store.put('a', SMALL, { onlyIfAbsent: true })
  })

  test('a 404 that does not come from the service does not make an object absent', async (t) => {
    const { server, store } = await fixture(t)
    await store.put('a', SMALL)
    for (const call of [() => store.get('a', WHOLE), () => store.delete(['a'])]) {
      server.failNext({ request: /./, kind: 'refuse', status: 404, code: 'NoRoute' })
      await assert.rejects(call, { failure: /^(denied|unavailable)$/ })
    }
  })

  test('disposal aborts a request that hangs', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext({ request: /./, kind: 'hang', afterwards: () => store[Symbol.asyncDispose]() })
    await assert.rejects(store.list(''), { failure: 'unavailable', message: /the store was closed/ })
  })
}
