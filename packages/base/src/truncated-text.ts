/**
 * The beginning of a text, for memory that lives longer than the text. It is a copy: a slice would keep the whole text. Half a character at
 * the end becomes U+FFFD.
 */
export function keptText(text: string, lengthMax: number): string {
  return text.length <= lengthMax ? text : Buffer.from(text.slice(0, lengthMax)).toString()
}
