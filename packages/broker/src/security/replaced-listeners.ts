/**
 * Keeps an address option from turning a secured listener into an open one. It reads the settings as they are written,
 * because they may be valid only together with that option.
 */
import { PropertiesError, parseProperties } from '@ottla/base'
import { ConfigError, items } from '@ottla/config'

/** The name of the listener that an address option opens. */
const REPLACEMENT = 'PLAINTEXT'
const SECURED = ['SSL', 'SASL_PLAINTEXT', 'SASL_SSL']

/** Throws ConfigError if a configured listener has TLS or SASL that its replacement would not have. */
export function checkReplacedListeners(
  files: readonly { readonly text: string }[],
  settings: { readonly [name: string]: string },
): void {
  const values = new Map([...files.flatMap(({ text }) => entriesOf(text)), ...Object.entries(settings)])
  const listOf = (name: string): string[] => items(values.get(name)?.toUpperCase() ?? '')
  const protocols = new Map(
    listOf('listener.security.protocol.map').map((pair) => pair.split(/\s*:\s*/) as [string, string]),
  )
  const protocolOf = (name: string): string => protocols.get(name) ?? name
  const lost = listOf(values.has('listeners') ? 'listeners' : 'advertised.listeners')
    .map((listener) => listener.split('://', 1)[0]!)
    .filter((name) => !listOf('controller.listener.names').includes(name))
    .find((name) => SECURED.includes(protocolOf(name)) && protocolOf(name) !== protocolOf(REPLACEMENT))
  if (lost === undefined) return
  throw new ConfigError([
    `Cannot use --listen (or the options host and port): it would replace the listener ${lost}, which has the protocol ${protocolOf(lost)}, with one that has ${protocolOf(REPLACEMENT)}. Remove the option, and change the address in the settings listeners and advertised.listeners`,
  ])
}

function entriesOf(text: string): (readonly [string, string])[] {
  try {
    return parseProperties(text).map(({ key, value }) => [key, value])
  } catch (error) {
    // The configuration reports a malformed file when it is loaded.
    if (!(error instanceof PropertiesError)) throw error
    return []
  }
}
