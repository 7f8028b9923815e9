/**
 * Checks the project's wording. It reports nonstandard terms, and product log statements that lack a stable
 * `event` field, which operators can still match after a message is reworded.
 */
import { type Node, SyntaxKind } from 'typescript/unstable/ast'
import { descendants, type Finding, finding, type SourceUnit } from './tidy-source.ts'

/**
 * Each pattern, with the terms to use instead. Words that are sometimes correct, such as "refuse" or "behind", are left to the reviewer.
 */
const TERMS: Readonly<Record<string, string>> = {
  anew: 'again, recreate, rebuild',
  'for good(?! \\w)|for ever': 'permanently, indefinitely',
  'time-outs?': 'timeout',
  'signs? of life': 'heartbeat',
  upkeep: 'maintenance',
  'somebody|whoever': 'the actor by name: a consumer, the caller',
  'under way': 'in flight, in progress',
  neighbours: 'adjacent segments, consecutive offsets',
  'patiently|insists?': 'retry, timeout',
  orderly: 'clean or graceful shutdown',
}

/**
 * This rule and its test are exempt because they list the words. The oracle's scenarios are exempt because their names are the keys of
 * Apache Kafka's recorded responses.
 */
const EXEMPT = /^(scripts\/tidy(-wording|\.test)\.ts$|tests\/compat\/oracle\/scenarios\/)/
const LOG_CALL = /\b(logger|log)\??\.(debug|info|warn|error)$|\blogger\??\.?\[\w+\]$/i
/** The NestJS transport writes to NestJS's logger, and the kafkajs package to the application's. */
const LOGGING_PACKAGES = /^packages\/(?!bench|simulator|nestjs|kafkajs)/

export function wordingFindings(units: readonly SourceUnit[]): Finding[] {
  return units.flatMap((unit) => [
    ...(EXEMPT.test(unit.path) ? [] : termFindings(unit.path, unit.source.text)),
    ...(LOGGING_PACKAGES.test(unit.path) && !unit.isTest ? eventFindings(unit) : []),
  ])
}

/** Reports discouraged words in a source file or a documentation page. */
export function termFindings(path: string, text: string): Finding[] {
  return Object.entries(TERMS).flatMap(([pattern, terms]) =>
    Array.from(text.matchAll(new RegExp(`\\b(?:${pattern})\\b`, 'gi')), ({ 0: word, index }) => ({
      path,
      line: text.slice(0, index).split('\n').length,
      rule: 'wording',
      message: `instead of "${word}", write: ${terms}`,
    })),
  )
}

/**
 * Reports log calls without an `event` field. A call that passes its fields in a variable is not checked, because the fields come from a
 * caller.
 */
function eventFindings(unit: SourceUnit): Finding[] {
  return descendants(unit.source).flatMap((node) => {
    if (node.kind !== SyntaxKind.CallExpression) return []
    const { expression, arguments: given } = node as Node & { expression: Node; arguments: readonly Node[] }
    if (!LOG_CALL.test(expression.getText())) return []
    const fields = given[1]
    const isNamed =
      fields !== undefined && (fields.kind !== SyntaxKind.ObjectLiteralExpression || /\bevent\b/.test(fields.getText()))
    return isNamed ? [] : [finding(unit, node, 'wording', "a log line needs a field such as event: 'isr.shrunk'")]
  })
}
