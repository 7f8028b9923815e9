/** Reads a JAAS file, which has named sections of the entries that jaas.ts parses: `KafkaServer { ENTRY; ENTRY; };`. */

const TOKEN = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\/\/[^\r\n]*|\/\*.*?\*\/|./gs

/** Returns the path of the JAAS file in a JVM's options, such as those in KAFKA_OPTS. */
export function jaasFileOf(javaOptions = ''): string | undefined {
  return /.*-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)/s.exec(javaOptions)?.[1]
}

/** Returns the entries of each section, without comments. */
export function parseJaasFile(text: string): Map<string, string[]> {
  const sections = new Map<string, string[]>()
  let entries: string[] | null = null
  let pending = ''
  for (const [token] of text.matchAll(TOKEN)) {
    if (!'{};'.includes(token)) {
      pending += /^\/[/*]/.test(token) ? ' ' : token
      continue
    }
    if (token === '{') {
      entries = []
      sections.set(pending.trim(), entries)
    } else if (token === ';') entries?.push(`${pending.trim()};`)
    else entries = null
    pending = ''
  }
  return sections
}
