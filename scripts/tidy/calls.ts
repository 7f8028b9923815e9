/** Checks the calls in product code for which Biome has no rule: `new Promise`, `new Date()`, and log calls. */
import { type Node, SyntaxKind } from 'typescript/ast'
import { descendants, type Finding, finding, type SourceUnit } from './source.ts'

/** These packages wait, and read the time, only through packages/base, so that the simulator controls both. */
const DETERMINISTIC_PACKAGES = /^packages\/(?!base|bench)/
const LOG_CALL = /\b(logger|log)\??\.(debug|info|warn|error)$|\blogger\??\.?\[\w+\]$/i
/** The NestJS transport writes to NestJS's logger, and the kafkajs package to the application's. */
const LOGGING_PACKAGES = /^packages\/(?!bench|simulator|nestjs|kafkajs)/

interface Call extends Node {
  readonly expression: Node
  readonly arguments: readonly Node[]
}

export function callFindings(units: readonly SourceUnit[]): Finding[] {
  return units.flatMap((unit) => [
    ...(DETERMINISTIC_PACKAGES.test(unit.path) && !unit.isTest ? purityFindings(unit) : []),
    ...(LOGGING_PACKAGES.test(unit.path) && !unit.isTest ? eventFindings(unit) : []),
  ])
}

function purityFindings(unit: SourceUnit): Finding[] {
  return callsOf(unit, SyntaxKind.NewExpression)
    .filter(
      ({ expression, arguments: given }) =>
        expression.getText() === 'Promise' || (expression.getText() === 'Date' && !given?.length),
    )
    .map((call) => finding(unit, call, 'purity', `new ${call.expression.getText()} may be used only in packages/base`))
}

/**
 * Reports log calls without an `event` field, which operators can still match after a message is reworded. A call that
 * passes its fields in a variable is not checked, because the fields come from a caller.
 */
function eventFindings(unit: SourceUnit): Finding[] {
  return callsOf(unit, SyntaxKind.CallExpression).flatMap((call) => {
    if (!LOG_CALL.test(call.expression.getText())) return []
    const fields = call.arguments[1]
    const isNamed =
      fields !== undefined && (fields.kind !== SyntaxKind.ObjectLiteralExpression || /\bevent\b/.test(fields.getText()))
    return isNamed ? [] : [finding(unit, call, 'event', "a log line needs a field such as event: 'isr.shrunk'")]
  })
}

function callsOf(unit: SourceUnit, kind: SyntaxKind): Call[] {
  return descendants(unit.source).filter((node): node is Call => node.kind === kind)
}
