import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildProgram } from './program.ts'

for (const [words, ...operands] of [
  ['topic create', 't'],
  ['topic alter', 't'],
  ['group alter', 'g'],
  ['broker alter'],
  ['bucket attach', 'store'],
  ['bucket restore', 'store', 'key', '--as', 't'],
  ['serve', 'console'],
]) {
  test(`ottla ${words} accepts --set and --config, and applies them in order`, async () => {
    const program = buildProgram(async () => {})
    const names = words!.split(' ')
    const settings = ['--config', 'a=1', '--set', 'a=2', '-c', 'a=3', '-s', 'b=4']
    await program.parseAsync([...names, ...operands, ...settings], { from: 'user' })
    const command = names.reduce((parent, name) => parent.commands.find((child) => child.name() === name)!, program)
    assert.deepEqual(command.opts()['set'], ['a=1', 'a=2', 'a=3', 'b=4'])
  })
}
