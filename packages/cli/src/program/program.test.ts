/** What the definitions of the commands accept, before any command runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from 'commander'
import { buildProgram } from './program.ts'

const commandsOf = (command: Command): Command[] => [command, ...command.commands.flatMap(commandsOf)]

/** Returns the options that the command would get. Rejects with the message of a usage error. */
async function optionsOf(line: string): Promise<Record<string, unknown>> {
  const args = line.split(' ')
  let [options, runs] = [{}, 0]
  const program = buildProgram(async () => void runs++, args)
  for (const command of commandsOf(program)) command.exitOverride().configureOutput({ writeErr() {} })
  program.hook('preAction', (_, command) => {
    options = command.opts()
  })
  await program.parseAsync(args, { from: 'user' })
  assert.equal(runs, 1, line)
  return options
}

const CHOICES: [command: string, option: string, choices: string[]][] = [
  ['produce t --quotes', 'quotes', ['doubled', 'backslash', 'none']],
  ['produce t --nulls', 'nulls', ['unquoted', 'any']],
  ['produce t --repeated-hour', 'repeatedHour', ['earlier', 'later']],
  ['user settings ann --for', 'for', ['java', 'ottla', 'librdkafka', 'kcat']],
]

test('an option with a list of choices takes each of them, and nothing else', async () => {
  for (const [command, option, choices] of CHOICES) {
    for (const choice of choices) assert.equal((await optionsOf(`${command} ${choice}`))[option], choice)
    await assert.rejects(optionsOf(`${command} other`), /Allowed choices/)
  }
})

test('options reach their command, with their defaults and units', async () => {
  const cases: [line: string, expected: object][] = [
    ['user settings ann', { for: 'java' }],
    ['client list --topic t --json', { topic: 't', json: true }],
    ['cluster restart --allow-degraded', { allowDegraded: true }],
    ['produce t --null-marker a --null-marker b', { nullMarker: ['a', 'b'] }],
    ['backup create d --topic a --topic b --exclude c --full', { topic: ['a', 'b'], exclude: ['c'], full: true }],
    ['backup verify d --backup b', { backup: 'b' }],
    ['backup list d --backup b --json', { backup: 'b', json: true }],
    ['backup serve d --backup b --port 65535', { backup: 'b', port: 65_535 }],
    ['setup create d --hosts a,b,c --racks x,y,z --set a=1 --set b=2', { racks: 'x,y,z', set: ['a=1', 'b=2'] }],
    ['setup create d --add-hosts e --racks x', { addHosts: 'e' }],
    ['setup create d --renew', { renew: true }],
    ['setup install f --root r --dry-run', { root: 'r', dryRun: true }],
  ]
  for (const [line, expected] of cases) assert.partialDeepStrictEqual(await optionsOf(line), expected, line)
})

test('options of the set-up that contradict each other are rejected', async () => {
  for (const line of [
    'create d --hosts a --add-hosts b',
    'create d --postgres u --renew',
    'create d --set a=1 --renew',
    'create d --renew --add-hosts b',
    'create d --renew --racks x',
    'install f --root r --replace',
  ])
    await assert.rejects(optionsOf(`setup ${line}`), /cannot be used with/, line)
})

test('the help of a command ends with its notes', () => {
  const program = buildProgram(async () => {})
  for (const [group, name, note] of [
    ['backup', 'create', /only read permissions/],
    ['backup', 'serve', /every user of this machine can read the backup/],
    ['client', 'list', /\(!\) marks writes with acks=0/],
    ['setup', 'create', /keep it secret/],
    ['setup', 'install', /needs root and systemd/],
    ['user', 'settings', /a file for kcat -F/],
  ] as const) {
    let help = ''
    const writeOut = (text: string): void => {
      help += text
    }
    const command = commandsOf(program).find((one) => one.name() === name && one.parent?.name() === group)!
    command.configureOutput({ writeOut }).outputHelp()
    assert.match(help, note)
  }
})
