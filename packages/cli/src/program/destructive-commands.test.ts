import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import type { Command } from 'commander'
import { runInMemory } from '../testing/cli-fixture.ts'
import { DESTRUCTIVE_COMMANDS, isDestructive } from './destructive-commands.ts'
import { buildProgram, pathOf } from './program.ts'

test('a destructive command names its cluster once, above its confirmation', async () => {
  await using broker = await BrokerFixture.start({
    host: 'own',
    settings: { 'advertised.listeners': 'PLAINTEXT://own:9092' },
  })
  const { time, network } = broker
  const textOf = async (line: string): Promise<string> =>
    (await runInMemory({ time, network, showsCluster: true }, line.split(' '))).text
  assert.doesNotMatch(await textOf('topic create a b'), /own:9092/)
  assert.equal(await textOf('topic delete a b'), 'Cluster: own:9092\nDeleted topic a\nDeleted topic b\n')
  assert.match(await textOf('topic delete a'), /^ottla: Cannot delete/)
  assert.match(await textOf('cluster elect-leaders --unclean'), /^Cluster: own:9092\n/)
  assert.doesNotMatch(await textOf('cluster elect-leaders'), /own:9092/)
})

test('the list of destructive commands has each command that deletes, and no unknown one', () => {
  const pathsOf = (command: Command): string[] => [pathOf(command), ...command.commands.flatMap(pathsOf)]
  const paths = pathsOf(buildProgram(async () => {}))
  const deleting = paths.filter((path) => /delete|remove|reset|unregister/.test(path))
  assert.deepEqual(
    deleting.filter((path) => !DESTRUCTIVE_COMMANDS.includes(path)),
    [],
  )
  assert.deepEqual(
    DESTRUCTIVE_COMMANDS.filter((path) => !paths.includes(path)),
    [],
  )
})

test('each command that deletes has --dry-run, or acts only with --execute', () => {
  const commandsOf = (command: Command): Command[] => [command, ...command.commands.flatMap(commandsOf)]
  const withOptions = { prune: [], remove: true, deleteReplayed: true }
  // A promotion deletes nothing, and `link verify` previews it.
  const deleting = commandsOf(buildProgram(async () => {})).filter(
    (command) => isDestructive(pathOf(command), withOptions) && pathOf(command) !== 'link promote',
  )
  const lacking = deleting.filter(
    ({ options }) => !options.some(({ long }) => long === '--dry-run' || long === '--execute'),
  )
  assert.ok(deleting.length > 10)
  assert.deepEqual(lacking.map(pathOf), [])
})

test('some commands are destructive only with an option', () => {
  for (const [command, options] of [
    ['apply', { prune: ['acls'] }],
    ['broker strays', { remove: true }],
    ['cluster restart', { execute: true }],
    ['group replay-dead-letters', { deleteReplayed: true }],
  ] as const)
    assert.deepEqual([isDestructive(command, {}), isDestructive(command, options)], [false, true], command)
})
