/**
 * Parses the JAAS syntax of Kafka's `sasl.jaas.config`: `CLASS required name="value" name2="value2";`. Only the first
 * entry is read. Names and values may be double-quoted, single-quoted or unquoted, with Java's escapes inside quotes.
 */

export interface JaasEntry {
  /** The class name without its package, for example PlainLoginModule. */
  readonly module: string
  readonly options: ReadonlyMap<string, string>
}

const ENTRY =
  /^\s*([\w.$]+)\s+(?:required|requisite|sufficient|optional)\b((?:[^;"']|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')*);\s*$/i
const OPTION =
  /\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([\w.$\-\u0080-\uffff]+))\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s"';]+))/g
const ESCAPE = /\\([0-3][0-7]{2}|[0-7]{1,2}|.)/g
const CONTROLS: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

/** Parses a JAAS entry. Returns null if the text is malformed. */
export function parseJaas(text: string): JaasEntry | null {
  const match = ENTRY.exec(text)
  if (match === null) return null
  const [, module, rest] = match
  const options = Array.from(rest!.matchAll(OPTION), ([, ...found]): [string, string] => [
    textOf(found.slice(0, 3)),
    textOf(found.slice(3, 6)),
  ])
  if (rest!.replace(OPTION, '').trim() !== '') return null
  return { module: module!.slice(module!.lastIndexOf('.') + 1), options: new Map(options) }
}

/** Returns the text of a token that is double-quoted, single-quoted or unquoted. */
function textOf([double, single, plain]: readonly (string | undefined)[]): string {
  return plain ?? unescaped(double ?? single!)
}

function unescaped(text: string): string {
  return text.replace(ESCAPE, (_, code: string) =>
    /^[0-7]/.test(code) ? String.fromCharCode(Number.parseInt(code, 8)) : (CONTROLS[code] ?? code),
  )
}
