/** Writes the cells of CSV files, for the console and the command line. */

/**
 * A spreadsheet would evaluate text that begins like a formula, even with the full-width characters of Chinese
 * keyboards, so such text gets a leading apostrophe. The same applies to a formula inside the text that follows a
 * semicolon, which is the cell separator in much of Europe, even after spaces and quotation marks, which those
 * spreadsheets strip. For example, `x;=1+1` becomes `x;'=1+1`. A negative number is no formula.
 */
export function withoutFormulas(text: string): string {
  if (/^-\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(text)) return text
  // Match the formula character before the lookbehind, which would be slow on fixed-length records padded with
  // thousands of spaces.
  return text.replaceAll(/^(?=[\t\r\n])|(?=[=+\-@＝＋－＠])(?<=(?:^|[;\t\r\n])[\s"']*)/g, "'")
}

/** Formats a cell of RFC 4180 that no spreadsheet evaluates. An empty string becomes `""`, so that it is not null. */
export function csvCell(text: string): string {
  const safe = withoutFormulas(text)
  return safe === '' || /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe
}
