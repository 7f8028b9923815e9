/**
 * Helps users who type the options of kcat, rpk or Kafka's scripts. Where an option has the same name here and another
 * meaning, a value that fits the other meaning gets a warning. Where an option does not exist here, the error names its
 * counterpart.
 */
import type { OptionValues } from 'commander'
import { UsageError } from '../arguments/arguments.ts'

export interface Invocation {
  /** The command without the program's name, such as `topic create`. */
  readonly command: string
  /** The arguments as they were typed, and those of them that are no options. */
  readonly typed: readonly string[]
  readonly operands: readonly string[]
  readonly options: OptionValues
}

/** kcat's deserializers: `avro` or a pack string such as `>i`, optionally for only the key or the value. */
const KCAT_DESERIALIZER = /^(?:(?:key|value)=.*|avro|[<>]?[bBhHiIqQcs]{1,4}\$?)$/
const RPK_MODIFIER = /%[a-zA-Z]\{(?:hex|base64|json|ascii|unpack|%k)/

/** Returns the warnings about likely mistakes. Throws UsageError for a mistake with which the command cannot work. */
export function likelyMistakes({ command, typed, operands, options }: Invocation): string[] {
  const has = (flag: string): boolean => typed.some((argument) => argument.startsWith(flag))
  const warnings: (string | false)[] = []
  if (command === 'produce') {
    const { keySeparator: separator = '', file = '' } = options
    warnings.push(
      has('-k') &&
        /[\p{L}\p{N}]/u.test(separator.replaceAll(/\\(?:x..|.)/g, '')) &&
        `-k splits each line at "${separator}" into key and value. To set the key, as -k does in kcat and rpk, use --key. To split without this warning, use -K`,
      has('-f') &&
        /%[kv]/.test(file) &&
        '-f names the input file, not a format as in rpk. For keys, use --key-separator or --json',
    )
  }
  if (command === 'consume') {
    const { follow = false, format = '%v', share = '', count } = options
    const formatAdvice = '-f means --follow, and takes no format as in kcat and rpk: use'
    const stray = operands.find((topic) => topic.includes('%'))
    if (follow && stray !== undefined) throw new UsageError(`"${stray}" is not a topic. ${formatAdvice} -F`)
    warnings.push(
      has('-f') && operands.indexOf('json') >= 0 && operands.length > 1 && `${formatAdvice} --json`,
      !format.includes('%') &&
        `The format "${format}" has no placeholder, so it is printed for each record. For JSON, use --json. For a settings file, which -F names in kcat, use --command-config`,
      RPK_MODIFIER.test(format) && "rpk's modifiers in braces are printed as text. For binary data, use --json",
      has('-s') &&
        KCAT_DESERIALIZER.test(share) &&
        `-s joins the share group "${share}". To deserialize records, as -s does in kcat, use --decode. To join without this warning, use --share`,
      has('-n') && count === 0 && '-n 0 reads no record. To read without a limit, as in rpk, omit it',
    )
  }
  return warnings.filter((warning) => warning !== false)
}

type Counterparts = readonly (readonly [foreign: string, advice: string])[]

const EVERYWHERE: Counterparts = [
  ['--bootstrap-server --broker-list --brokers', 'Use --bootstrap'],
  ['--consumer.config --producer.config', 'Use --command-config'],
  ['--topic -t', 'Pass the topic as an argument'],
]

const COUNTERPARTS: Readonly<Record<string, Counterparts>> = {
  produce: [
    ['-l', 'Use --file'],
    ['-F', 'Use --command-config'],
    ['-Z --tombstone', "Use --null-marker ''"],
    ['--property --reader-property', 'Use --key-separator and --null-marker, or --json'],
    ['--compression-codec', 'Use --compression'],
    ['--request-required-acks', 'Use --acks'],
    ['--schema-id', 'Use --schema'],
  ],
  consume: [
    ['--from-beginning', 'It is the default; see --from'],
    ['--offset', 'Use --from'],
    ['--partition', 'Use --partitions'],
    ['-c --num --max-messages', 'Use --count'],
    ['-e --timeout-ms', 'The command stops at the end by default; with --group, add --until end'],
    ['-G', 'Use --group'],
    ['-J', 'Use --json'],
    ['-K -D --property --formatter-property', "Use --format, for example --format '%k\\t%v\\n'"],
    ['--isolation-level --read-committed', 'Use --isolation; its default is read_committed'],
    ['-r', 'For a schema registry, use --registry. Topics cannot be selected by a pattern'],
  ],
  'topic create': [['--replicas', 'Use --replication-factor']],
  'topic alter': [['--partitions', 'Use ottla topic add-partitions']],
  'topic add-partitions': [['-n --num --partitions', 'Use --total, which includes the existing partitions']],
  'group reset-offsets': [['--to-earliest --to-latest --to-offset --to-datetime', 'Use --to']],
}

/** Returns what to use instead of an unknown option, or null. */
export function counterpartOf(command: string, option: string): string | null {
  const flag = option.startsWith('--') ? option.split('=', 1)[0]! : option.slice(0, 2)
  const takesTopic = /^(produce|consume|topic (?!list))/.test(command)
  const rows = [...(COUNTERPARTS[command] ?? []), ...(takesTopic ? EVERYWHERE : EVERYWHERE.slice(0, -1))]
  return rows.find(([foreign]) => foreign.split(' ').includes(flag))?.[1] ?? null
}
