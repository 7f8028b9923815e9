/**
 * Truncates a string for long-lived storage. The result is a copy, because a slice would retain the whole string. A
 * split surrogate pair at the end becomes U+FFFD.
 */
export function truncatedText(text: string, lengthMax: number): string {
  return text.length <= lengthMax ? text : Buffer.from(text.slice(0, lengthMax)).toString()
}
