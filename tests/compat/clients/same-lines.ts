/**
 * Compares the records that were read with the lines that were written. The lines of a file are spread over partitions.
 * Each partition must contain its lines in file order, and the partitions together must contain each line as many times
 * as the file does. This also works for lines that occur several times.
 */

/**
 * Describes the first difference, or returns null if there is none. Each entry of `partitions` has one line per record.
 */
export function difference(fileLines: readonly string[], partitions: readonly Buffer[]): string | null {
  const places = placesOf(fileLines)
  const left = new Map([...places].map(([line, at]) => [line, at.length]))
  for (const [partition, content] of partitions.entries()) {
    const fault = misplaced(linesOf(content), places, left)
    if (fault !== null) return `partition ${partition}: ${fault}`
  }
  for (const [line, count] of left) if (count > 0) return `${count} times missing: ${shown(line)}`
  return null
}

/**
 * Removes the lines of a partition from `left`. Matches each line to its first occurrence in the file after the
 * previous line.
 */
function misplaced(
  lines: readonly string[],
  places: ReadonlyMap<string, readonly number[]>,
  left: Map<string, number>,
): string | null {
  let last = -1
  for (const [offset, line] of lines.entries()) {
    const count = left.get(line)
    if (count === undefined) return `record ${offset} is not in the file: ${shown(line)}`
    if (count === 0) return `record ${offset} is there too often: ${shown(line)}`
    left.set(line, count - 1)
    const next = places.get(line)!.find((place) => place > last)
    if (next === undefined) return `record ${offset} is out of order: ${shown(line)}`
    last = next
  }
  return null
}

function placesOf(lines: readonly string[]): Map<string, number[]> {
  const places = new Map<string, number[]>()
  for (const [index, line] of lines.entries()) {
    const known = places.get(line)
    if (known === undefined) places.set(line, [index])
    else known.push(index)
  }
  return places
}

/** Splits the content into lines, decoding one character per byte, so that different lines stay different. */
function linesOf(content: Buffer): string[] {
  if (content.length === 0) return []
  return content.toString('latin1', 0, content.length - 1).split('\n')
}

function shown(line: string): string {
  return JSON.stringify(line.slice(0, 80))
}
