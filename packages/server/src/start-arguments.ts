/** Owns the arguments of `ottla start`: their help text, and the start options that they, their files and the environment give. */

import { decodeText, nearest, util } from '@ottla/base'
import { NodeDisk } from '@ottla/base/disk'
import { type LogLevel, NodeLogger } from '@ottla/base/logging'
import { systemClock } from '@ottla/base/time'
import type { StartOptions } from '@ottla/broker/options'
import { isSecret, seemsToProtect, settingsFromEnvironment } from '@ottla/config'
import { SERVICES, type ServiceEntry, settingNames } from './services.ts'
import type { LogSettings } from './supervisor/ipc-messages.ts'

export const HELP = `Usage: ottla start [server.properties ...] [options]

Starts a broker that every Kafka client can talk to.

Options:
  --data DIR             directory for the data (default ./data)
  --listen HOST:PORT     address for clients (default 127.0.0.1:9092; port 0 takes a free port)
  --advertise HOST:PORT  address that clients should connect to, if it is not the --listen address
  --brokers N            start N brokers that are one cluster; each has a process and uses the next port.
                         "auto" starts as many as there are processor cores
  --in-process           with --brokers: run all brokers in this process, for tests
  --http HOST:PORT       serve /live, /ready, /metrics and the console on this address; https://HOST:PORT with TLS
  --no-console           serve no console
  --set NAME=VALUE       set a Kafka setting; may be repeated; overrides the files
  --add-scram FILE       add the users that do not exist yet; each line is SCRAM-SHA-256=[name=NAME,password=PASSWORD].
                         The variable OTTLA_ADD_SCRAM can have these lines instead
  --env                  also read settings from the environment: KAFKA_NUM_PARTITIONS=6 sets num.partitions=6
  --announce TEXT        also print this line when the broker is ready, for tools that wait for another text
  --end-with-stdin       stop when standard input closes, so that the broker ends with the process that started it
  --log-level LEVEL      debug, info, warn or error (default info)
  --log-format FORMAT    human or json (default: human on a terminal, otherwise json)
  --version              print the version
  --help                 print this help

When the broker is ready, it prints "ready kafka://HOST:PORT". With --http it prints "admin http://HOST:PORT" before that.
With --brokers the ready line has all addresses, separated by commas, and each broker prints an admin line.
SIGTERM or SIGINT stops the broker in an orderly way.
`

export class UsageError extends Error {}

const OPTIONS = {
  data: { type: 'string' },
  listen: { type: 'string' },
  advertise: { type: 'string' },
  brokers: { type: 'string' },
  'in-process': { type: 'boolean' },
  http: { type: 'string' },
  'no-console': { type: 'boolean' },
  set: { type: 'string', multiple: true },
  'add-scram': { type: 'string', multiple: true },
  env: { type: 'boolean' },
  announce: { type: 'string' },
  'end-with-stdin': { type: 'boolean' },
  'log-level': { type: 'string' },
  'log-format': { type: 'string' },
  warm: { type: 'boolean' },
  version: { type: 'boolean', short: 'V' },
  help: { type: 'boolean', short: 'h' },
} as const

export type StartArguments = ReturnType<typeof parse>

export function parse(argv: readonly string[]) {
  try {
    return util.parseArgs({ args: [...argv], options: OPTIONS, allowPositionals: true })
  } catch (error) {
    // Node adds to the name of an unknown option how to name a file that begins with a hyphen.
    const [, option] = /^Unknown option '(-[^']*)'/.exec((error as Error).message) ?? []
    const problem = option === undefined ? (error as Error).message : unknownOption(option)
    throw new UsageError(`${problem}\n(see ottla start --help)`)
  }
}

function unknownOption(option: string): string {
  const meant = nearest(option.replace(/^-+/, ''), Object.keys(OPTIONS))
  return `Unknown option ${option}${meant === null ? '' : `: did you mean --${meant}?`}`
}

export function startOptions({ values, positionals }: StartArguments): StartOptions {
  const logger = new NodeLogger({ clock: systemClock, ...logSettings(values) })
  const foreignSettings = SERVICES.flatMap(settingNames)
  const options: { -readonly [K in keyof StartOptions]: StartOptions[K] } = {
    files: positionals.map((name) => ({ name, text: readConfigFile(name, logger) })),
    settings: {
      ...(values.env ? environmentSettings(foreignSettings, logger) : {}),
      ...argumentSettings(values.set ?? [], logger),
    },
    foreignSettings,
    ports: { logger },
  }
  const users = [
    process.env['OTTLA_ADD_SCRAM'] ?? '',
    ...(values['add-scram'] ?? []).map((name) => usersIn(name, logger)),
  ]
  options.addScram = users.flatMap((text) => text.split(/\r?\n/)).filter((line) => line.trim() !== '')
  if (values.data !== undefined) options.dataDirectory = values.data
  if (values.listen !== undefined) Object.assign(options, address('--listen', values.listen))
  if (values.advertise !== undefined) {
    address('--advertise', values.advertise)
    options.advertise = values.advertise
  }
  if (values.http !== undefined) {
    const [, scheme, place] = /^(?:(https?):\/\/)?(.*?)\/?$/.exec(values.http)!
    options.http = { ...address('--http', place!), ...(scheme === 'https' ? { tls: true } : {}) }
  }
  return options
}

export function enabledServices(values: StartArguments['values']): readonly ServiceEntry[] {
  return SERVICES.filter(({ name }) => name !== 'console' || values['no-console'] !== true)
}

/** Few settings name values that are somewhere else, so the code for them is loaded only then. */
export async function withNamedValues(options: StartOptions): Promise<StartOptions> {
  const texts = [...(options.files ?? []).map(({ text }) => text), ...Object.keys(options.settings ?? {})]
  if (!texts.some((text) => text.includes('config.providers'))) return options
  const { withProvidedValues } = await import('@ottla/config/providers')
  const readFile = (path: string): string => decodeText(new NodeDisk().readFile(path)).text
  return withProvidedValues(options, { readFile, environment: process.env })
}

function argumentSettings(texts: readonly string[], logger: NodeLogger): StartOptions['settings'] & {} {
  const settings = texts.map(setting)
  for (const [name, value] of settings) {
    if (!isSecret(name, value)) continue
    const instead = 'write it to a configuration file, or to the environment (--env)'
    logger.warn(`Other users of this machine can see ${name} among the arguments of this process: ${instead}`)
  }
  return Object.fromEntries(settings)
}

function environmentSettings(foreignSettings: readonly string[], logger: NodeLogger): StartOptions['settings'] & {} {
  const { settings, others, misspelt } = settingsFromEnvironment(process.env, foreignSettings)
  const problems = Array.from(
    misspelt,
    ([name, meant]) => `The variable ${name} names no setting: did you mean ${meant}?`,
  )
  if (problems.length > 0) throw new UsageError(problems.join('\n'))
  for (const name of others) {
    if (seemsToProtect(name)) logger.warn(`The variable ${name} names no setting, so it protects nothing`)
    else logger.info(`The variable ${name} names no setting`)
  }
  return settings
}

function readConfigFile(name: string, logger: NodeLogger): string {
  try {
    const { text, encoding } = decodeText(new NodeDisk().readFile(name))
    if (encoding === 'windows-1252') logger.info(`"${name}" is no UTF-8: it is read as Latin-1, as Java does`)
    return text
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

/** Kafka's tool has the users as arguments, which others on this machine can see. */
function usersIn(name: string, logger: NodeLogger): string {
  if (!/^SCRAM[^=]*=/.test(name)) return readConfigFile(name, logger)
  const instead = 'write this text to a file, and give its name, or set the variable OTTLA_ADD_SCRAM to it'
  throw new UsageError(
    `Cannot use --add-scram with a password, as other users of this machine could see it: ${instead}`,
  )
}

function setting(text: string): [string, string] {
  const at = text.indexOf('=')
  if (at <= 0) throw new UsageError(`Cannot use --set "${text}": it needs the form NAME=VALUE`)
  return [text.slice(0, at).trim(), text.slice(at + 1).trim()]
}

function address(option: string, text: string): { host: string; port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:]*)):(\d{1,5})$/.exec(text)
  const port = Number(match?.[3])
  if (match === null || port > 65_535)
    throw new UsageError(`Cannot use ${option} "${text}": it needs the form HOST:PORT`)
  return { host: match[1] ?? match[2] ?? '', port }
}

export function logSettings(values: StartArguments['values']): LogSettings {
  const { 'log-level': level = 'info', 'log-format': format = process.stderr.isTTY ? 'human' : 'json' } = values
  if (!['debug', 'info', 'warn', 'error'].includes(level)) throw new UsageError(`Unknown --log-level "${level}"`)
  if (format !== 'human' && format !== 'json') throw new UsageError(`Unknown --log-format "${format}"`)
  return { level: level as LogLevel, format }
}
