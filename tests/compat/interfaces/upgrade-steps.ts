/** Decides which changes of an interface the changelog's upgrade steps name. */

/** How to find a break's name in its subject, which is the text before its last part. The first match counts. */
const NAMES = [
  /^command (.+)/,
  /^flag (\S+)/,
  /^error code (\d+)/,
  /^route (\S+ \S+)/,
  /^chart values\.([\w.-]*\w)/,
  /^(?:\w+ setting|metric|log event|alert|support for) (.+)/,
  // The innermost field or method of a type or of a command's JSON, and otherwise the export or the type itself.
  /.*\.(\w+)[()\w ]*$/,
  /^(?:type |value )?(\w+)/,
]

/** Returns the texts in backticks in the upgrade steps of all versions after `release`. */
export function namedSince(release: string, changelog: string): string[] {
  const versions = changelog.split(/^## /m).slice(1)
  const count = versions.findIndex((text) => text.startsWith(`${release}\n`))
  if (count < 0) throw new Error(`CHANGELOG.md has no section "## ${release}"`)
  const sections = versions.slice(0, count).flatMap((text) => text.split(/^### /m))
  const steps = sections.filter((text) => text.startsWith('Upgrade steps\n')).join('')
  return Array.from(steps.replaceAll(/^ *```.*?```/gms, '').matchAll(/`([^`]+)`/g), ([, text]) => text!)
}

/** Returns a line with advice for each break that is not named. */
export function unnamedBreaks(breaks: readonly string[], named: readonly string[]): string[] {
  return breaks.flatMap((one) => {
    const name = nameOf(one)
    if (named.some((text) => mentions(text, name))) return []
    return `${one}. Undo this change, or name \`${name}\` under "### Upgrade steps" of the unreleased version in CHANGELOG.md, in an item that says who is affected, how they find out, what to do, and what they gain.`
  })
}

function nameOf(text: string): string {
  const entryPoint = /^package\.json: .* entry point \.?\/?(\S+)/.exec(text)
  if (entryPoint !== null) return entryPoint[1]!
  const subject = text.replace(/^--json of (\S+?)\.ts( \w+)?: /, '--json').split(': ')[0]!
  return NAMES.map((pattern) => pattern.exec(subject)?.[1]).find(Boolean) ?? '--json'
}

/** `formats.json()` mentions `json`, but `log.retention.ms` mentions neither `retention.ms` nor `retention`. */
function mentions(text: string, name: string): boolean {
  const before = name.includes('.') ? '[\\w.-]' : '[\\w-]'
  return new RegExp(`(?<!${before})${name.replaceAll(/\W/g, '\\$&')}(?![\\w-]|[./][\\w{])`).test(text)
}
