/** Defines a script from its options and its action, and adds --help and --version. */
import { VERSION } from '@ottla/base'
import { type CommandContext, print } from '../context.ts'
import { type OptionKinds, ScriptOptions } from './options.ts'

/** The release of Kafka whose scripts these follow. */
const KAFKA_VERSION = '4.4.0'
const PLACEHOLDERS = { flag: '', value: ' VALUE', optional: ' [VALUE]', list: ' VALUE (may be repeated)' }

/** Resolves with the exit code, or with nothing for 0. */
// biome-ignore lint/suspicious/noConfusingVoidType: Most scripts return nothing.
export type Script = (context: CommandContext, args: readonly string[]) => Promise<number | void>

export function defineScript<Name extends string>(
  kinds: OptionKinds<Name>,
  act: (context: CommandContext, options: ScriptOptions<Name>) => ReturnType<Script>,
): Script {
  return async (context, args) => {
    if (args.includes('--version')) return await print(context, `${KAFKA_VERSION} (Ottla ${VERSION})\n`)
    if (args.length > 0 && !args.includes('--help')) return await act(context, new ScriptOptions(args, kinds))
    const lines = (Object.keys(kinds) as Name[]).map((name) => `  --${name}${PLACEHOLDERS[kinds[name]]}\n`)
    context.streams.writeError(`Ottla's version of this script has these of Kafka's options:\n${lines.sort().join('')}`)
    // Kafka's scripts also fail after printing their help.
    return 1
  }
}
