import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlainAsyncDisposableStack } from './async-disposable-stack.ts'

for (const [name, Stack] of Object.entries({ ours: PlainAsyncDisposableStack, "Node's": AsyncDisposableStack })) {
  describe(`AsyncDisposableStack, ${name}`, () => {
    it('disposes each resource once, sequentially and in reverse order', async () => {
      const done: string[] = []
      const stack = new Stack()
      stack.use({ [Symbol.dispose]: () => void done.push('first') })
      stack.use({
        async [Symbol.asyncDispose]() {
          done.push('second begins')
          await Promise.resolve()
          done.push('second ends')
        },
      })
      assert.equal(stack.use(null), null)
      assert.equal(
        stack.adopt('third', (value) => void done.push(value)),
        'third',
      )
      await stack.disposeAsync()
      await stack.disposeAsync()
      assert.deepEqual(done, ['third', 'second begins', 'second ends', 'first'])
      assert.equal(stack.disposed, true)
      assert.throws(() => stack.defer(() => {}), ReferenceError)
    })

    it('continues after an error, and rejects with all errors', async () => {
      const done: string[] = []
      const stack = new Stack()
      stack.defer(() => void done.push('first'))
      stack.defer(() => Promise.reject(new Error('second')))
      stack.defer(() => {
        throw new Error('third')
      })
      const error = await stack.disposeAsync().then(
        () => assert.fail('It has to reject'),
        (error) => error as { name: string; error: Error; suppressed: Error },
      )
      assert.deepEqual(
        [error.name, error.error.message, error.suppressed.message],
        ['SuppressedError', 'second', 'third'],
      )
      assert.deepEqual(done, ['first'])
    })

    it('move transfers the resources to a new stack', async () => {
      const done: string[] = []
      const stack = new Stack()
      stack.defer(() => void done.push('held'))
      const moved = stack.move()
      await stack.disposeAsync()
      assert.deepEqual(done, [])
      await moved.disposeAsync()
      assert.deepEqual(done, ['held'])
    })
  })
}
