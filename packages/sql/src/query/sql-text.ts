/** Handles SQL text: quoting, tokenizing, and splitting into statements. DuckDB does the parsing. */

export interface Token {
  readonly kind: 'word' | 'quoted' | 'string' | 'symbol' | 'unterminated'
  /** The text of the token. For a quoted identifier, the quotes are removed. */
  readonly text: string
  readonly start: number
}

/** As in DuckDB, a carriage return ends a comment, and zero-width characters between tokens are whitespace. */
const TOKEN = /--[^\r\n]*|\/\*|[eE]'|'|"|\$(?:[\p{L}_][\p{L}\d_]*)?\$|[\p{L}\d_][\p{L}\d_$]*|[^\s\u200b-\u200f\u2060]/gu
const WORD = /^[\p{L}\d_]/u

export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}

/** Tokenizes the SQL, omitting comments. An unterminated string, identifier or comment becomes the last token. */
export function tokensOf(sql: string): Token[] {
  const tokens: Token[] = []
  const pattern = new RegExp(TOKEN)
  for (let match = pattern.exec(sql); match !== null; match = pattern.exec(sql)) {
    const { 0: text, index: start } = match
    if (text.startsWith('--')) continue
    if (!/^(\/\*|[eE]?'|"|\$.*\$)$/.test(text)) {
      tokens.push({ kind: WORD.test(text) ? 'word' : 'symbol', text, start })
      continue
    }
    const end = endOf(sql, { opening: text, from: pattern.lastIndex })
    if (end < 0) return [...tokens, { kind: 'unterminated', text, start }]
    pattern.lastIndex = end
    if (text === '"') tokens.push({ kind: 'quoted', text: sql.slice(start + 1, end - 1).replaceAll('""', '"'), start })
    else if (text !== '/*') tokens.push({ kind: 'string', text: sql.slice(start, end), start })
  }
  return tokens
}

/** Returns the position after the closing delimiter, or −1 if there is none. Handles nested comments. */
function endOf(sql: string, { opening, from }: { opening: string; from: number }): number {
  const closing = opening === '/*' ? '*/' : opening.replace(/^e/i, '')
  const hasBackslashes = /^e/i.test(opening)
  let depth = 1
  for (let at = from; at < sql.length; at++) {
    if (hasBackslashes && sql[at] === '\\') at++
    else if (opening === '/*' && sql.startsWith(opening, at)) [depth, at] = [depth + 1, at + 1]
    else if (!sql.startsWith(closing, at)) continue
    else if (closing.length === 1 && sql[at + 1] === closing) at++
    else if (--depth === 0) return at + closing.length
    else at++
  }
  return -1
}

/** Splits at semicolons, and omits empty statements. `rest` is the unterminated last statement, or empty. */
export function splitStatements(sql: string): { statements: string[]; rest: string } {
  const statements: string[] = []
  let start = -1
  for (const token of tokensOf(sql)) {
    const isEnd = token.kind === 'symbol' && token.text === ';'
    if (isEnd && start >= 0) statements.push(sql.slice(start, token.start))
    if (isEnd) start = -1
    else if (start < 0) start = token.start
  }
  return { statements, rest: start < 0 ? '' : sql.slice(start) }
}

/**
 * The tokens in lower case with spaces between them, for matching the start of a statement. Quoted names and strings
 * become `?`.
 */
export function outlineOf(tokens: readonly Token[]): string {
  return tokens.map(({ kind, text }) => (kind === 'word' || kind === 'symbol' ? text.toLowerCase() : '?')).join(' ')
}

const BEFORE_TEXT = /\b(len(gth)?|substr(ing)?|left|right|[lr]pad|(starts|ends)_with|contains|regexp_\w+) \(( \S+ \.)*$/

/** Casts the fields to text where LIKE or a function such as `length` takes them. */
export function withTextCasts(sql: string, fields: readonly string[]): string {
  const tokens = tokensOf(sql)
  const names = new Set(fields.map((field) => field.toLowerCase()))
  return tokens.reduceRight((text, token, i) => {
    if (token.kind === 'string' || !names.has(token.text.toLowerCase())) return text
    const [before, after] = [outlineOf(tokens.slice(0, i)), outlineOf(tokens.slice(i + 1, i + 3))]
    if (!/^(not )?i?like\b/.test(after) && !(/^[,)]/.test(after) && BEFORE_TEXT.test(before))) return text
    return `${text.slice(0, tokens[i + 1]!.start)}::varchar ${text.slice(tokens[i + 1]!.start)}`
  }, sql)
}

const BEFORE_TABLE = /^(from|join|copy|pivot|unpivot|pivot_wider|pivot_longer|using|describe|summarize)$/i

/**
 * The dotted names that may be tables, for statements whose syntax tree DuckDB does not expose. A column may be
 * mistaken for a table, which costs a scan and does not change the result.
 */
export function possibleTables(tokens: readonly Token[]): string[][] {
  const isName = (token: Token | undefined): boolean => token?.kind === 'word' || token?.kind === 'quoted'
  const paths: string[][] = []
  let isAfterFrom = false
  for (const [index, { kind, text }] of tokens.entries()) {
    const isKeyword = kind === 'word' && BEFORE_TABLE.test(text)
    isAfterFrom ||= isKeyword
    if (!isKeyword && !(isAfterFrom && kind === 'symbol' && ',('.includes(text))) continue
    const path: string[] = []
    for (let at = index + 1; isName(tokens[at]); at += 2) {
      path.push(tokens[at]!.text)
      if (tokens[at + 1]?.text !== '.') break
    }
    if (path.length > 0) paths.push(path)
  }
  return paths
}
