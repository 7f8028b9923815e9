/**
 * Reconciles the file of `--command-config` with a command's options, so that no default silently replaces what the
 * file says.
 */
import { addressText, parseBootstrap } from '@ottla/client'
import type { Command } from 'commander'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import type { PropertiesFile } from './client-properties.ts'
import { checkClusterInFile } from './cluster-in-file.ts'
import { resolveBootstrap } from './named-clusters.ts'

interface Counterpart {
  readonly setting: string
  readonly option: string
  /** The values that mean the same as omitting the option. */
  readonly harmless: readonly string[]
}

/**
 * The settings for which a command has an option instead. They are not applied, because the file may be an
 * application's: with its `group.id`, the command would take over that application's partitions.
 */
const COUNTERPARTS: Readonly<Record<string, readonly Counterpart[]>> = {
  produce: [
    { setting: 'acks', option: 'acks', harmless: ['all', '-1'] },
    { setting: 'compression.type', option: 'compression', harmless: ['none'] },
  ],
  consume: [
    { setting: 'group.id', option: 'group', harmless: [] },
    { setting: 'isolation.level', option: 'isolation', harmless: ['read_committed'] },
    { setting: 'auto.offset.reset', option: 'from', harmless: ['earliest', 'smallest', 'beginning'] },
    { setting: 'client.rack', option: 'rack', harmless: [] },
  ],
}

/**
 * Sets the command's bootstrap servers from the file, and warns of settings that it does not use. Throws UsageError for
 * a conflict.
 */
export function applyCommandConfig(context: CommandContext, command: Command, file: PropertiesFile): void {
  adoptBootstrap(context, command, file)
  const { path, values } = file
  const warn = (text: string): void => context.streams.writeError(`Warning: ${text}\n`)
  for (const { setting, option, harmless } of COUNTERPARTS[command.name()] ?? []) {
    if (command.getOptionValueSource(option) === 'cli' || command.opts()['share'] !== undefined) continue
    const value = values.peek(setting)
    if (value && !harmless.includes(value.toLowerCase())) warn(`${setting} in ${path} is not used: pass --${option}`)
  }
  const registry = values.peek('schema.registry.url')
  if (registry && command.getOptionValueSource('registry') === 'env' && registry !== command.opts()['registry'])
    warn(`schema.registry.url in ${path} is not used, because OTTLA_REGISTRY is set`)
  if (values.peek('enable.ssl.certificate.verification')?.toLowerCase() === 'false')
    warn(`enable.ssl.certificate.verification in ${path} is not used: certificates are always verified`)
}

function adoptBootstrap(context: CommandContext, command: Command, file: PropertiesFile): void {
  const { path, values } = file
  const source = command.getOptionValueSource('bootstrap')
  if (source === 'cli') return
  const registry = command.opts()['registry'] ?? values.peek('schema.registry.url')
  const needsCluster = command.parent?.name() !== 'schema' || registry === undefined
  if (needsCluster) checkClusterInFile(file, (a, b) => a === b || haveCommonBroker(context, [a, b]))
  const ofFile = withoutProtocols(values.get('bootstrap.servers') ?? '')
  if (ofFile === '') return
  const ofEnvironment: string = source === 'env' ? command.opts()['bootstrap'] : ''
  if (ofEnvironment === '') return void command.setOptionValueWithSource('bootstrap', ofFile, 'config')
  if (haveCommonBroker(context, [ofFile, ofEnvironment])) return
  throw new UsageError(
    `OTTLA_BOOTSTRAP is ${ofEnvironment}, but bootstrap.servers in ${path} is ${ofFile}. Choose the cluster with --bootstrap, or unset the variable`,
  )
}

/** librdkafka accepts the security protocol before each address. */
function withoutProtocols(list: string): string {
  return list.replaceAll(/\b(?:SASL_)?(?:SSL|PLAINTEXT):\/\//gi, '')
}

/** Two lists with a common broker name the same cluster. */
function haveCommonBroker(context: CommandContext, lists: readonly [string, string]): boolean {
  const [first, second] = lists.map((list) =>
    addressesOf(resolveBootstrap(withoutProtocols(list), context.clustersFile ?? (() => null))),
  )
  return first!.some((address) => second!.includes(address))
}

/** Returns no address for a text that is no list of brokers. */
function addressesOf(list: string): string[] {
  try {
    return parseBootstrap(list).map((address) =>
      addressText(address)
        .toLowerCase()
        .replace(/^localhost:/, '127.0.0.1:'),
    )
  } catch {
    return []
  }
}
