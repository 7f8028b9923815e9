/** Parses YAML. An error has a position, but never quotes the file, which may contain a password by mistake. */
import { decodeText, withLineFeeds } from '@ottla/base'
import { type Document, type ErrorCode, isAlias, isScalar, LineCounter, parseDocument, visit, YAMLError } from 'yaml'
import { UsageError } from '../arguments/arguments.ts'

/** Replaces the parser's messages that can quote the file. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  BAD_COLLECTION_TYPE: 'A tag does not fit its value',
  BAD_DIRECTIVE: 'Invalid directive',
  BAD_DQ_ESCAPE: 'Invalid escape sequence',
  BAD_SCALAR_START: 'A value that starts with a reserved character needs quotes',
  TAG_RESOLVE_FAILED: 'Unknown tag (a value that starts with "!" needs quotes)',
  UNEXPECTED_TOKEN: 'Unexpected text',
}

/**
 * The failsafe schema keeps every scalar as text, so that a topic named 007 and a 64-bit setting stay as they were
 * written. Null is the exception: generated JSON has it for a missing value, and it must not become the name "null".
 * Throws UsageError or TextDecodingError.
 */
export function parseYaml(bytes: Buffer, path: string): unknown {
  const text = withLineFeeds(decodeText(bytes, path))
  const lineCounter = new LineCounter()
  try {
    const options = { schema: 'failsafe', merge: true, uniqueKeys: false, prettyErrors: false, lineCounter }
    const document = parseDocument(text, { ...options, customTags: ['null'] })
    const [problem] = [...document.errors, ...document.warnings]
    if (problem !== undefined) throw problem
    checkKeys(document)
    checkAliases(document)
    return document.toJS({ mapAsMap: true })
  } catch (error) {
    if (!(error instanceof YAMLError)) throw new UsageError(`Cannot read ${path}: ${(error as Error).message}`)
    const { line, col } = lineCounter.linePos(error.pos[0])
    throw new UsageError(`Cannot read ${path}: ${REASONS[error.code] ?? error.message} at line ${line}, column ${col}`)
  }
}

/** The parser's own check compares each key with all earlier ones. */
function checkKeys(document: Document): void {
  visit(document, {
    Map(_key, { items }) {
      const seen = new Set<unknown>()
      for (const key of items.map((item) => item.key).filter(isScalar)) {
        const [start, end] = key.range!
        if (seen.has(key.value))
          throw new YAMLError('YAMLParseError', [start, end], 'DUPLICATE_KEY', 'Map keys must be unique')
        seen.add(key.value)
      }
    },
  })
}

/** The parser's own error has the name of the alias instead of its position. */
function checkAliases(document: Document): void {
  const anchors = new Set<string | undefined>()
  visit(document, {
    Node(_key, node) {
      if (!isAlias(node)) anchors.add(node.anchor)
      else if (!anchors.has(node.source)) {
        const [start, end] = node.range!
        throw new YAMLError(
          'YAMLParseError',
          [start, end],
          'BAD_ALIAS',
          'Unknown alias (a value that starts with "*" needs quotes)',
        )
      }
    },
  })
}
