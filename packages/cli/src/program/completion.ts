/**
 * Generates the shell completion scripts from the command tree, so that they always match it. The scripts query the
 * broker for topic and group names.
 */
import type { Command, Option } from 'commander'

export type Shell = 'bash' | 'zsh' | 'fish'

export function completionScript(program: Command, shell: Shell): string {
  const paths = pathsOf(program, [])
  if (shell === 'fish') return fishScript(paths)
  const script = bashScript(paths)
  return shell === 'bash' ? script : `#compdef ottla\nautoload -U +X bashcompinit && bashcompinit\n${script}`
}

/** One command, and the words that may follow it. */
interface Path {
  /** The words that select the command, for example `['topic', 'create']`. */
  readonly words: readonly string[]
  /** Subcommands, or the values that an argument can have. */
  readonly commands: readonly { readonly name: string; readonly description: string }[]
  readonly options: readonly Option[]
  /** The kind of resource that the command's arguments refer to, if the broker can list such resources. */
  readonly names: 'topic' | 'group' | 'transaction' | null
}

function pathsOf(command: Command, words: readonly string[]): Path[] {
  const choices = command.registeredArguments.flatMap(({ argChoices = [], description }) =>
    argChoices.map((name) => ({ name, description })),
  )
  const children = command.commands.map((child) => ({ name: child.name(), description: child.description() }))
  const commands = [...children, ...choices]
  const own: Path = { words, commands, options: command.options.filter(({ hidden }) => !hidden), names: namesOf(words) }
  return [own, ...command.commands.flatMap((child) => pathsOf(child, [...words, child.name()]))]
}

function namesOf([first = '', second]: readonly string[]): Path['names'] {
  if (first === 'produce' || first === 'consume') return 'topic'
  if (second === undefined || second === 'list' || second === 'create') return null
  if (first === 'transaction') return second === 'describe' ? first : null
  return first === 'topic' || first === 'group' ? first : null
}

/**
 * Prints the names that the broker lists, one per line. It extracts them from JSON, because a table does not show where
 * a name with spaces ends. It omits names with characters that JSON escapes, and names that a command would parse as
 * options: any client can choose a group id such as `--bootstrap=other:9092`.
 */
function listNames(kind: string): string {
  const expression = String.raw`s/^ *"(name|groupId|transactionalId)": "([^\\-][^\\]*)",?$/\2/p`
  return `ottla ${kind} list --json 2>/dev/null | sed -nE '${expression}'`
}

/**
 * The options of `ottla start` are defined by the broker and are not in the command tree, so they are extracted from
 * its help.
 */
const START_OPTIONS = "ottla start --help 2>/dev/null | grep -oE '^  --[a-z-]+'"

/**
 * Generates the bash script. The words before the first option select the command.
 *
 * Names from the broker are escaped and never passed to `compgen -W`, because `compgen` executes command substitutions,
 * and any client can choose a group id such as `$(reboot)`.
 *
 * zsh runs the same script through bashcompinit. In zsh, `path` is the executable search path, so the script must not
 * use that variable name.
 */
function bashScript(paths: readonly Path[]): string {
  const cases = paths.map((path) => {
    if (path.words[0] === 'start') return `    'start') case "$current" in -*) words="$(${START_OPTIONS})" ;; esac ;;`
    const words = [...path.commands.map(({ name }) => name), ...path.options.flatMap(flagsOf)].join(' ')
    const names = path.names === null ? '' : ` names=${path.names}`
    return `    '${path.words.join(' ')}') words='${words}'${names} ;;`
  })
  return `_ottla() {
  local current="\${COMP_WORDS[COMP_CWORD]}" command='' words='' names='' i name word
  for ((i = 1; i < COMP_CWORD && i < 3; i++)); do
    case "\${COMP_WORDS[i]}" in -*) break ;; esac
    case " ${paths.map((path) => path.words.join('/')).join(' ')} " in
      *" \${command:+\${command// //}/}\${COMP_WORDS[i]} "*) command="\${command:+$command }\${COMP_WORDS[i]}" ;;
    esac
  done
  case "$command" in
${cases.join('\n')}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
  case "$current" in -*) return ;; esac
  [ -n "$names" ] || return
  while IFS= read -r name; do
    printf -v word %q "$name"
    case "$word" in "\${current#[\\"\\']}"*) COMPREPLY+=("$word") ;; esac
  done < <(${listNames('"$names"')})
}
complete -o default -F _ottla ottla
`
}

function fishScript(paths: readonly Path[]): string {
  const lines = [`function __ottla_names; ${listNames('$argv')}; end`, 'complete -c ottla -f']
  for (const path of paths) {
    const seen = path.words.map((word) => `__fish_seen_subcommand_from ${word}`).join('; and ')
    const here = path.words.length === 0 ? '__fish_use_subcommand' : seen
    const names = path.commands.map(({ name }) => name).join(' ')
    const fresh =
      path.words.length === 0 || names === '' ? here : `${here}; and not __fish_seen_subcommand_from ${names}`
    for (const { name, description } of path.commands)
      lines.push(`complete -c ottla -n '${fresh}' -a ${name} -d ${quoted(description)}`)
    for (const option of path.options)
      lines.push(`complete -c ottla -n '${here}' ${fishFlags(option)} -d ${quoted(option.description)}`)
    if (path.names !== null) lines.push(`complete -c ottla -n '${here}' -a '(__ottla_names ${path.names})'`)
  }
  return `${lines.join('\n')}\n`
}

function flagsOf(option: Option): string[] {
  return [option.short, option.long].filter((flag) => flag !== undefined && flag !== null)
}

function fishFlags(option: Option): string {
  const short = option.short === undefined ? '' : `-s ${option.short.slice(1)} `
  const choices = option.argChoices === undefined ? '' : ` -xa '${option.argChoices.join(' ')}'`
  const argument = choices === '' && option.required ? ' -r' : choices
  return `${short}-l ${option.long?.slice(2) ?? ''}${argument}`
}

function quoted(text: string): string {
  return `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
}
