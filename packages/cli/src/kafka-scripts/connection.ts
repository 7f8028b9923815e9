/** Connects a script to its cluster, with the client settings of its files and options. */
import { decodeProperties, decodeText, jaasFileOf, parseJaasFile, parseProperties, readSmallFile } from '@ottla/base'
import type { Client } from '@ottla/client'
import { parsePair } from '../arguments/arguments.ts'
import { clientProperties, type PropertiesFile } from '../connection/client-properties.ts'
import { settingsOf } from '../connection/client-settings.ts'
import type { CommandContext } from '../context.ts'
import { parseInteger, type ScriptOptions } from './options.ts'

export const CONNECTION_OPTIONS = { 'bootstrap-server': 'value', 'command-config': 'value' } as const

/** Kafka's default.api.timeout.ms. Setup services rely on a script to wait this long for a broker that is starting. */
const WAIT_MS_DEFAULT = 60_000

/** A properties file, and NAME=VALUE pairs that override it. */
interface PropertySources {
  readonly path: string | undefined
  readonly pairs?: readonly string[]
}

export async function connect(
  context: CommandContext,
  options: Pick<ScriptOptions<keyof typeof CONNECTION_OPTIONS>, 'get' | 'required'>,
): Promise<Client> {
  const bootstrap = options.required('bootstrap-server')
  return await connectTo(context, bootstrap, await clientFile(context, { path: options.get('command-config') }))
}

export async function connectTo(context: CommandContext, bootstrap: string, file: PropertiesFile): Promise<Client> {
  const timeout = file.values.get('default.api.timeout.ms')
  const waitForBrokersMs = timeout === undefined ? WAIT_MS_DEFAULT : parseInteger('default.api.timeout.ms', timeout)
  // Java's clients accept a listener's name before an address, and an address without a host.
  const addresses = bootstrap.replaceAll(/\w+:\/\//g, '').replaceAll(/(?<=^|,):(?=\d)/g, 'localhost:')
  return await context.openClient(addresses, { ...(await settingsOf(context, file)), waitForBrokersMs })
}

export async function clientFile(
  context: CommandContext,
  { path, pairs = [] }: PropertySources,
): Promise<PropertiesFile> {
  const values = await clientProperties(context, path ?? null, { overrides: pairs.map(parsePair) })
  const jaasFile = jaasFileOf(context.environment?.['KAFKA_OPTS'])
  const ofJaasFile = (): string | undefined =>
    jaasFile && parseJaasFile(decodeText(readSmallFile(context.disk, jaasFile), jaasFile)).get('KafkaClient')?.[0]
  const get = (name: string) => values.get(name) ?? (name === 'sasl.jaas.config' ? ofJaasFile() : undefined)
  return { path: path ?? 'the options', values: { ...values, get } }
}

export function readProperties(context: CommandContext, { path, pairs = [] }: PropertySources): Map<string, string> {
  const ofFile = path === undefined ? [] : parseProperties(decodeProperties(readSmallFile(context.disk, path), path))
  return new Map([...ofFile.map(({ key, value }) => [key, value] as const), ...pairs.map(parsePair)])
}

/** Kafka's scripts ignore the properties that they do not know, so those get only a warning. Returns the others. */
export function knownProperties(
  { streams }: CommandContext,
  all: ReadonlyMap<string, string>,
  known: RegExp,
): Map<string, string> {
  const others = [...all.keys()].filter((name) => !known.test(name))
  if (others.length > 0) streams.writeError(`Warning: These properties have no effect: ${others.join(', ')}\n`)
  return new Map(all.entries().filter(([name]) => known.test(name)))
}

/** Java's clients have many more settings, mostly for tuning, so one that is not applied gets only a warning. */
export function warnOfUnused({ streams }: CommandContext, { values }: PropertiesFile, used: readonly string[]): void {
  const ofConnection = /^(ssl|sasl|security|bootstrap|config\.providers|client\.id|(request|default\.api)\.timeout)\b/
  const unused = [...values.keys()].filter((name) => !used.includes(name) && !ofConnection.test(name))
  if (unused.length > 0) streams.writeError(`Warning: These settings have no effect: ${unused.join(', ')}\n`)
}
