import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse, startOptions } from './start-arguments.ts'

test('ottla start accepts --set and --config, and later values override earlier ones', () => {
  const argv = ['--set', 'a=1', '--config', 'a=2', '--config=b=1', '--set', 'b=2']
  assert.deepEqual(startOptions(parse(argv)).settings, { a: '2', b: '2' })
  assert.throws(() => startOptions(parse(['--config', 'a'])), /Invalid --config "a"/)
})
