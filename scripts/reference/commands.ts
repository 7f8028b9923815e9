/**
 * Writes docs/reference/commands.md from the command tree that parses the arguments, and from the options of
 * `ottla start`.
 */
import { buildProgram, type Command, type Option } from '@ottla/cli/testing/reference.ts'
import { START_HELP } from '@ottla/server/testing/reference.ts'
import { code, codeBlock, page, plain, table } from './markdown.ts'

export function commandsPage(): string {
  const program = buildProgram(async () => {})
  // The connection options are the hidden options of the root command.
  const connection = program.options.filter(({ hidden }) => hidden)
  const connectionFlags = new Set(connection.map(({ flags }) => flags))
  const index = program.commands.map((command) => {
    return [`[${code(pathOf(command))}](#ottla-${command.name()})`, plain(command.description())]
  })
  return page('Commands', [
    `Every command of \`ottla\` with its options, as \`--help\` prints them. Each also accepts \`--help\` and \`--version\`.
See [the command line](../operate/command-line.md) for examples, and for the equivalents of Kafka's scripts.`,
    table(['command', 'description'], index),
    '## Connection options',
    'Commands that connect to a cluster accept these options, before or after the name of the subcommand.',
    optionTable(connection),
    ...notesOf(program),
    ...program.commands.flatMap((command) =>
      command.name() === 'start' ? startSection() : section(command, connectionFlags),
    ),
  ])
}

function startSection(): string[] {
  const { usage, description, options, notes } = START_HELP
  const rows = options.map(({ flags, help }) => [code(flags), plain(help)])
  return ['## ottla start', description, codeBlock(usage), table(['option', 'description'], rows), codeBlock(notes)]
}

function section(command: Command, connectionFlags: ReadonlySet<string>): string[] {
  const visible = command.options.filter(({ hidden }) => !hidden)
  const own = visible.filter(({ flags }) => !connectionFlags.has(flags))
  const connects = own.length < visible.length ? ' Accepts the [connection options](#connection-options).' : ''
  const description = command.description()
  const help = command.createHelp()
  const operands = command.registeredArguments
    .map((argument) => [code(argument.name()), plain(help.argumentDescription(argument))])
    .filter(([, text]) => text !== '')
  return [
    `${command.parent!.parent === null ? '##' : '###'} ${pathOf(command)}`,
    `${plain(description[0]!.toUpperCase() + description.slice(1))}.${connects}`,
    codeBlock(`${pathOf(command)} ${command.usage()}`),
    ...(operands.length === 0 ? [] : [table(['argument', 'description'], operands)]),
    ...(own.length === 0 ? [] : [optionTable(own)]),
    ...notesOf(command),
    ...command.commands.flatMap((child) => section(child, connectionFlags)),
  ]
}

function optionTable(options: readonly Option[]): string {
  const rows = options.map(({ flags, description, mandatory, argChoices, defaultValue, envVar }) => {
    const details = [
      mandatory ? 'required' : null,
      argChoices === undefined ? null : `one of ${argChoices.map(code).join(', ')}`,
      defaultValue === undefined ? null : `default: ${code(String(defaultValue))}`,
      envVar === undefined ? null : `environment variable: ${code(envVar)}`,
    ].filter((detail) => detail !== null)
    return [code(flags), plain(description) + (details.length === 0 ? '' : ` (${details.join('; ')})`)]
  })
  return table(['option', 'description'], rows)
}

/** Returns the text that `addHelpText` has added after the options. */
function notesOf(command: Command): string[] {
  let output = ''
  command.configureOutput({
    writeOut: (text) => {
      output += text
    },
    getOutHasColors: () => false,
  })
  command.outputHelp()
  const notes = output.slice(command.helpInformation().length)
  return notes.trim() === '' ? [] : [codeBlock(notes)]
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}
