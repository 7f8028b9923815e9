/** Parses the syntax of options. `options.ts` resolves their names and checks their values. */
import type { Literal, OptionStatement } from './source-file.ts'
import type { Tokens } from './tokens.ts'

const PATH_LENGTH_MAX = 32

/** Parses `name = value`. */
export function parseOption(tokens: Tokens): OptionStatement {
  const { offset } = tokens.current
  const path: string[] = []
  do {
    if (path.length === PATH_LENGTH_MAX) tokens.fail(`an option name can have at most ${PATH_LENGTH_MAX} parts`)
    if (tokens.accept('(')) {
      path.push(`(${tokens.dottedName('an option name')})`)
      tokens.expect(')')
    } else path.push(tokens.identifier('an option name'))
  } while (tokens.accept('.'))
  tokens.expect('=')
  return { path, value: parseLiteral(tokens), offset }
}

/** Parses `[name = value, …]`, if it is present. */
export function parseOptionList(tokens: Tokens): OptionStatement[] {
  const options: OptionStatement[] = []
  if (!tokens.accept('[')) return options
  do options.push(parseOption(tokens))
  while (tokens.accept(','))
  tokens.expect(']')
  return options
}

function parseLiteral(tokens: Tokens): Literal {
  if (tokens.current.kind === 'string') return { kind: 'string', bytes: tokens.bytes('a value') }
  if (tokens.accept('{')) return { kind: 'aggregate', text: aggregateText(tokens) }
  const isNegative = tokens.accept('-')
  const { kind } = tokens.current
  if (kind !== 'identifier' && kind !== 'integer' && kind !== 'float') tokens.unexpected('a value')
  return { kind, text: tokens.next().text, isNegative }
}

function aggregateText(tokens: Tokens): string {
  let text = ''
  let end = 0
  for (let depth = 1; ;) {
    if (tokens.current.kind === 'end') tokens.unexpected('"}"')
    const token = tokens.next()
    if (token.text === '{') depth++
    if (token.text === '}' && --depth === 0) return text
    text += token.offset === end ? token.text : ` ${token.text}`
    end = token.offset + token.text.length
  }
}
