import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SchemaRegistryError } from '../errors.ts'
import { formats } from '../formats.ts'
import { runApplication } from '../testing/queue-fixture.ts'

for (const [what, cause, isRetried] of [
  ['an unknown schema', new SchemaRegistryError('Not found', 'unknown'), true],
  ['an invalid schema', new SchemaRegistryError('Invalid', 'invalid'), false],
  ['another error with the same code', Object.assign(new Error('Other'), { code: 'unknown' }), false],
] as const) {
  test(`a job that cannot be decoded because of ${what} is ${isRetried ? 'retried' : 'dead at once'}`, () =>
    runApplication(async ({ open, time, failures }) => {
      let decodings = 0
      const decode = (bytes: Buffer): string => {
        if (decodings++ === 0) throw Object.assign(new Error('Cannot decode', { cause }), { blame: 'record' })
        return String(bytes)
      }
      const queue = open().queue('jobs', { value: { ...formats.text, decode } })
      await queue.add('a')
      const handled: string[] = []
      void queue.work(({ value }) => void handled.push(value))
      await time.sleep(30_000)
      assert.deepEqual([handled, failures.length], isRetried ? [['a'], 0] : [[], 1])
    }))
}
