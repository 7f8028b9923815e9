/** Compares what a tool has printed for Apache Kafka and for Ottla. Pure functions. */

/** A known difference. The manual's table shows its reason. */
export interface Difference {
  readonly reason: string
  /**
   * The text that differs, which is removed from both outputs. Omit it if whole commands differ; the action then states
   * what each cluster prints (`Side.differently`).
   */
  readonly text?: RegExp
}

export interface Printed {
  readonly command: string
  readonly code: number | null
  /**
   * The output, without what differs between two runs on one cluster. Null if the command is known to differ as a
   * whole.
   */
  readonly comparable: string | null
}

const SHOWN_LINES_MAX = 12

const VARYING: readonly (readonly [RegExp, string])[] = [
  [/^\s+(at .*|\.\.\. \d+ more)$/gm, ''],
  [/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g, '<id>'],
  // Sixteen bytes in base64 end in one of four characters.
  [/(?<![\w.])[\w-]{21}[AQgw](?![\w.-])/g, '<id>'],
  [/\b\d{13}\b|\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d[:.,]\d+)?/g, '<time>'],
  [/[ \t]+/g, ' '],
]

/** Removes stack traces, random ids, times and the padding of columns. */
export function normalized(output: string): string {
  return VARYING.reduce((text, [pattern, replacement]) => text.replaceAll(pattern, replacement), output)
}

/**
 * Returns each difference that is not listed, and each listed one that does not occur. The order of lines is ignored.
 */
export function problemsOf(
  { kafka, ottla }: { readonly kafka: readonly Printed[]; readonly ottla: readonly Printed[] },
  listed: readonly Difference[],
): string[] {
  if (kafka.length !== ottla.length) return [`Kafka ran ${kafka.length} commands, and Ottla ${ottla.length}`]
  const unlisted = (known: readonly Difference[]) => kafka.flatMap((one, i) => differenceOf([one, ottla[i]!], known))
  const found = unlisted(listed)
  const differsAsWhole = kafka.some(({ comparable }) => comparable === null)
  if (differsAsWhole && listed.every(({ text }) => text !== undefined)) found.push('A command differs without a reason')
  if (found.length > 0) return found
  const occurs = (one: Difference): boolean =>
    one.text === undefined ? differsAsWhole : unlisted(listed.filter((other) => other !== one)).length > 0
  return listed.filter((one) => !occurs(one)).map(({ reason }) => `This listed difference does not occur: ${reason}`)
}

function differenceOf(both: readonly [kafka: Printed, ottla: Printed], known: readonly Difference[]): string[] {
  const [kafka, ottla] = both.map((one) => linesOf(one, known)) as [string[], string[]]
  const shown = (name: string, lines: string[]) => lines.slice(0, SHOWN_LINES_MAX).map((line) => `  ${name}: ${line}`)
  const lines = [...shown('Kafka', without(kafka, ottla)), ...shown('Ottla', without(ottla, kafka))]
  return lines.length === 0 ? [] : [[both[0].command, ...lines].join('\n')]
}

function linesOf({ code, comparable }: Printed, known: readonly Difference[]): string[] {
  if (comparable === null) return []
  const rest = known.reduce((left, { text }) => (text ? left.replace(new RegExp(text, 'gm'), '') : left), comparable)
  return [...rest.split('\n').map((line) => line.trim()), `(exit code ${code})`].filter((line) => line !== '')
}

function without(lines: readonly string[], others: readonly string[]): string[] {
  const left = [...others]
  return lines.filter((line) => !left.includes(line) || left.splice(left.indexOf(line), 1).length === 0)
}
