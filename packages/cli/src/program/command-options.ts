/**
 * Defines the options that several commands share: the brokers to connect to, repeatable options, and bounded numbers.
 */
import { type Command, Option } from 'commander'
import { parseDuration, parseWhole, UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'

/** Runs a command with either the real process context or a test context. */
export type Runner = (act: (context: CommandContext) => Promise<void>) => Promise<void>

export const PARTITIONS_MAX = 1_000_000
export const REPLICAS_MAX = 32_767
export const BROKER_ID_MAX = 0x7fff_ffff

export function brokerCommand(parent: Command, nameAndArguments: string, description: string): Command {
  const command = parent.command(nameAndArguments).description(description)
  for (const option of brokerOptions()) command.addOption(option)
  return command
}

/** Adds a parent command whose subcommands connect to brokers. */
export function brokerGroup(parent: Command, name: string, description: string): Command {
  return addBrokerOptions(parent.command(name).description(description))
}

/**
 * Also accepts the connection options before the subcommand, and passes them down. Only the subcommands show them in
 * their help.
 */
export function addBrokerOptions(command: Command): Command {
  for (const option of brokerOptions()) command.addOption(option.hideHelp())
  return withInheritedOptions(command)
}

/**
 * Passes the options that precede the name of a subcommand down to the subcommand. Otherwise
 * `ottla cluster -b HOST plan` would connect to the default broker. An option given after the subcommand takes
 * precedence.
 */
export function withInheritedOptions(command: Command): Command {
  // Positional options make the options after a subcommand's name belong to that subcommand. Every command that has
  // both options and subcommands needs this call.
  return command.enablePositionalOptions().hook('preSubcommand', (parent, child) => {
    for (const [name, value] of Object.entries(parent.opts())) {
      if (parent.getOptionValueSource(name) === 'cli') child.setOptionValueWithSource(name, value, 'cli')
    }
  })
}

function brokerOptions(): Option[] {
  const bootstrap = new Option('-b, --bootstrap <host:port,...>', 'bootstrap brokers, or @NAME for a named cluster')
    .env('OTTLA_BOOTSTRAP')
    .default('127.0.0.1:9092')
  const client = new Option('-X, --client <name=value>', 'client setting; may be repeated').argParser(collect)
  const file = new Option(
    '--command-config <file>',
    'Kafka client properties file, for example for TLS (see docs/operate/security.md)',
  ).env('OTTLA_COMMAND_CONFIG')
  return [bootstrap, client, file]
}

export function registryOption(): Option {
  return new Option('--registry <url>', 'schema registry (default: /registry of the bootstrap brokers)').env(
    'OTTLA_REGISTRY',
  )
}

/**
 * Adds `--set`, and `--config` as its alias, which Kafka's tools use. Both append their values to `options.set`, in
 * command-line order.
 */
export function addSetOption(command: Command, description: string): Command {
  return command
    .option('-s, --set <name=value>', `${description}; may be repeated`, collect)
    .option('-c, --config <name=value>', 'alias of --set')
    .on('option:config', (value) => command.setOptionValue('set', collect(value, command.getOptionValue('set'))))
}

/** Adds the choice that a topic with records and groups needs before it gets more partitions. */
export function addOrderOptions(command: Command): Command {
  const keep = 'before adding partitions, wait until the writers have stopped and the groups have caught up'
  const ignore = "add partitions although a group may process a key's new records before its old ones"
  return command
    .addOption(new Option('--keep-order', keep).conflicts('ignoreOrder'))
    .option('--ignore-order', ignore)
    .option('--timeout <duration>', 'how long --keep-order waits for a topic (default: 1h)', parseDuration)
}

export function collect(value: string, previous: readonly string[] | undefined): string[] {
  return [...(previous ?? []), value]
}

/** Commander keeps only the last value of an option, so the command would answer for one topic or group of several. */
export function refuseRepeatedSelectors(command: Command): void {
  for (const option of command.options) {
    if (!['--topic', '--group'].includes(option.long!) || !option.required || option.variadic || option.parseArg)
      continue
    option.argParser((value, previous: string | undefined) => {
      if (previous === option.defaultValue || previous === value) return value
      throw new UsageError(`This command takes ${option.long} only once. Run it for each name`)
    })
  }
  for (const child of command.commands) refuseRepeatedSelectors(child)
}

export function wholeUpTo(max: number, min: number): (text: string) => number {
  return (text) => parseWhole(text, { min, max })
}
