import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { systemTimers } from '@ottla/base/time'
import { encodeScramUser, MetadataWatcher, type ScramUser, scramKey, scramUserKey } from '@ottla/metadata'
import { type MemoryFaults, MemoryStore } from '@ottla/metadata/memory'
import { addFirstUsers } from './startup.ts'

const userWith = (salt: string): ScramUser => {
  return { user: 'ann', mechanism: 'SCRAM-SHA-256', salt, storedKey: 'a', serverKey: 'b', iterations: 4096 }
}

async function start(faults: MemoryFaults = {}) {
  const store = new MemoryStore({ faults })
  const onFailure = (error: unknown) => assert.fail(String(error))
  const watcher = await MetadataWatcher.open({ store, onImage: () => {}, onFailure })
  const logger = new MemoryLogger()
  const add = (salt: string) => addFirstUsers([userWith(salt)], { store, watcher, timers: systemTimers, logger })
  const salt = () => watcher.image.scramUsers.get(scramUserKey(userWith('')))?.salt
  const write = async (value: string | null) => {
    const key = scramKey(userWith(''))
    const change = value === null ? { puts: [], deletes: [key] } : { puts: [{ key, value }], deletes: [] }
    const outcome = await store.commit({ ifRevision: [], ...change })
    assert(outcome.type === 'committed')
    await watcher.reached(outcome.revision)
  }
  const end = async () => {
    await watcher[Symbol.asyncDispose]()
    await store[Symbol.asyncDispose]()
  }
  return { add, salt, write, [Symbol.asyncDispose]: end }
}

for (const nextCommit of [undefined, 'unknown, applied', 'unknown, lost'] as const) {
  test(`an initial SCRAM user is created at the first startup, and later startups do not change it (first commit: ${nextCommit})`, async () => {
    await using cluster = await start(nextCommit === undefined ? {} : { nextCommit })
    for (const salt of ['first', 'second']) {
      await cluster.add(salt)
      assert.equal(cluster.salt(), 'first')
    }
  })
}

for (const isOlder of [false, true]) {
  test(`a deleted initial user is not recreated on restart${isOlder ? ', even if it existed before the first start' : ''}`, async () => {
    await using cluster = await start()
    if (isOlder) await cluster.write(encodeScramUser(userWith('own')))
    await cluster.add('first')
    assert.equal(cluster.salt(), isOlder ? 'own' : 'first')
    await cluster.write(null)
    await cluster.add('first')
    assert.equal(cluster.salt(), undefined)
  })
}
