import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AsyncValue, CallScope } from './call-scope.ts'
import { deferred } from './deferred.ts'

test('isInside stays true after an await inside the scope, and is false outside the scope', async () => {
  const scope = new CallScope()
  const gate = deferred<void>()
  const call = scope.run(async () => {
    const atOnce = scope.isInside
    await gate.promise
    return [atOnce, scope.isInside]
  })
  assert.equal(scope.isInside, false)
  gate.resolve()
  assert.deepEqual(await call, [true, true])
  assert.equal(scope.isInside, false)
})

test('isInside is false in background work that outlives the scoped call', async () => {
  const scope = new CallScope()
  const gate = deferred<void>()
  const left: Promise<boolean>[] = []
  const leave = (): void => {
    left.push(gate.promise.then(() => scope.isInside))
  }
  await scope.run(leave)
  const failed = scope.run(() => {
    leave()
    throw new Error('failed')
  })
  await assert.rejects(failed, /failed/)
  gate.resolve()
  assert.deepEqual(await Promise.all(left), [false, false])
})

test('each scope tracks only its own calls', async () => {
  const [one, other] = [new CallScope(), new CallScope()]
  await one.run(() => assert.deepEqual([one.isInside, other.isInside], [true, false]))
})

test('a scoped value is visible only to code that runs inside its scope', async () => {
  const current = new AsyncValue<string>()
  const enter = async (name: string): Promise<string | undefined> => {
    await Promise.resolve()
    current.enter(name)
    await Promise.resolve()
    return current.value
  }
  assert.deepEqual([...(await Promise.all([enter('a'), enter('b')])), current.value], ['a', 'b', undefined])
})

test('isInside stays true when a concurrent call finishes', async () => {
  const scope = new CallScope()
  const gate = deferred<void>()
  const call = (): Promise<boolean> => scope.run(() => gate.promise.then(() => scope.isInside))
  const first = call()
  await scope.run(() => {})
  gate.resolve()
  assert.deepEqual([await first, await call()], [true, true])
})

test('a disabled value has left the context that it had entered', () => {
  const value = new AsyncValue<string>()
  value.enter('entered')
  assert.equal(value.value, 'entered')
  value.disable()
  assert.equal(value.value, undefined)
})
