/**
 * Writes docs/reference/log-events.md from the source of the log calls: each event with its levels and messages. It
 * reads syntax only, and follows constants within a file. Whatever is known only at run time is shown as an ellipsis.
 */
import { type Node, SyntaxKind } from 'typescript/ast'
import { descendants, type SourceUnit } from '../tidy/source.ts'
import { code, page, plain, table } from './markdown.ts'

/** Tests and tools do not ship, and the NestJS transport and the kafkajs package write to the application's logger. */
const LOGGING_FILE = /^packages\/(?!bench|simulator|nestjs|kafkajs)\w+\/src\/(?!(.*\/)?testing\/)/
const EVENT_NAME = /^[a-z][a-z\d-]*\.[a-z\d.-]+$/
const LEVELS = ['error', 'warn', 'info', 'debug']
const UNKNOWN = '…'

/** The children that this file reads. Which of them a node has depends on its kind. */
interface Syntax extends Node {
  readonly text: string
  readonly name?: Syntax
  readonly initializer?: Syntax
  readonly expression: Syntax
  readonly argumentExpression: Syntax
  readonly arguments: readonly Syntax[]
  readonly properties?: readonly Syntax[]
  readonly whenTrue: Syntax
  readonly whenFalse: Syntax
  readonly left: Syntax
  readonly right: Syntax
  readonly operatorToken: Syntax
  readonly head: Syntax
  readonly literal: Syntax
  readonly templateSpans: readonly Syntax[]
}

/** One place in the code that logs an event. */
interface Site {
  readonly event: string
  readonly levels: readonly string[]
  readonly messages: readonly string[]
}

export function logEventsPage(units: readonly SourceUnit[]): string {
  const nodes = units
    .filter(({ path, isTest }) => LOGGING_FILE.test(path) && !isTest)
    .flatMap(({ source }) => descendants(source) as readonly Syntax[])
  const calls = nodes.filter(({ kind }) => kind === SyntaxKind.CallExpression)
  const tables = nodes.filter(({ kind }) => kind === SyntaxKind.ObjectLiteralExpression)
  const sites = [...calls.flatMap(sitesOfCall), ...tables.flatMap((object) => sitesOfTable(object, calls))]
  const events = [...Map.groupBy(sites, ({ event }) => event)].toSorted(([a], [b]) => (a < b ? -1 : 1))
  const parts = Map.groupBy(events, ([event]) => event.split('.')[0]!)
  return page('Log events', [
    `Every log line of a broker, a service or \`ottla table\` has a field \`event\`. Match that field in alerts and searches, because a
message may be reworded in any release. Here, ${UNKNOWN} stands for text that varies. An event with several levels or messages uses one of them,
depending on its cause. See [Logging](../operate/configuration.md#logging-signals-and-exit-codes) for how to set the level, and
[Troubleshooting](../operate/troubleshooting.md) for common problems, such as a full disk or refused connections.`,
    ...[...parts].flatMap(([part, own]) => [`## ${part}`, table(['event', 'level', 'message'], own.map(rowOf))]),
  ])
}

function rowOf([event, sites]: readonly [string, readonly Site[]]): string[] {
  const levels = LEVELS.filter((level) => sites.some((site) => site.levels.includes(level)))
  const messages = new Set(sites.flatMap((site) => site.messages))
  const texts = [...messages].filter((text) => text !== UNKNOWN).map((text) => plain(text.replaceAll(/…+/g, UNKNOWN)))
  return [code(event), levels.join(', '), texts.toSorted().join('<br>') || '*The message describes the cause.*']
}

/** Reads `logger.LEVEL(MESSAGE, { event })`, and calls of functions that pass on a message and its fields. */
function sitesOfCall(call: Syntax): Site[] {
  const field = eventFieldOf(call)
  if (field === undefined) return []
  const message = messageOf(call)
  const levels = levelsOf(call)
  if (field.initializer === undefined) {
    // In `logger.info(MESSAGES[event], { event })`, the keys of the table are the events.
    const entries = message?.kind === SyntaxKind.ElementAccessExpression ? entriesOf(message.expression) : []
    return entries.flatMap((entry) => site(entry.name!.text, { levels, messages: textsOf(entry.initializer) }))
  }
  return textsOf(field.initializer).flatMap((event) => site(event, { levels, messages: textsOf(message) }))
}

/**
 * Reads `{ events: { KEY: EVENT } }`, which configures a component that logs `{ event: ….events.KEY }`. The message is
 * the object's own property KEY, or else that of the call.
 */
function sitesOfTable(object: Syntax, calls: readonly Syntax[]): Site[] {
  return (propertyOf(object, 'events')?.initializer?.properties ?? []).flatMap(({ name, initializer }) => {
    if (name === undefined || initializer?.kind !== SyntaxKind.StringLiteral) return []
    const call = calls.find((each) => eventFieldOf(each)?.getText().endsWith(`events.${name.text}`))
    if (call === undefined) return []
    const messages = textsOf(propertyOf(object, name.text)?.initializer ?? messageOf(call))
    return site(initializer.text, { levels: levelsOf(call), messages })
  })
}

function site(event: string, logged: Omit<Site, 'event'>): Site[] {
  return EVENT_NAME.test(event) ? [{ event, ...logged }] : []
}

function eventFieldOf(call: Syntax): Syntax | undefined {
  return call.arguments.map(eventFieldIn).find((field) => field !== undefined)
}

function eventFieldIn(argument: Syntax): Syntax | undefined {
  return valuesOf(argument)
    .map((value) => propertyOf(value, 'event'))
    .find((field) => field !== undefined)
}

/** The message is the argument before the fields. */
function messageOf(call: Syntax): Syntax | undefined {
  return call.arguments[call.arguments.findIndex((argument) => eventFieldIn(argument) !== undefined) - 1]
}

/**
 * The level is the method's name, or an index or an argument that chooses the method. A private method may also choose
 * it itself.
 */
function levelsOf({ expression: callee, arguments: given }: Syntax): string[] {
  const isIndexed = callee.kind === SyntaxKind.ElementAccessExpression
  const named = isIndexed ? textsOf(callee.argumentExpression) : [callee.name?.text, ...given.flatMap(textsOf)]
  const levels = LEVELS.filter((level) => named.includes(level))
  if (levels.length > 0 || callee.name?.kind !== SyntaxKind.PrivateIdentifier) return levels
  const method = (descendants(callee.getSourceFile()) as readonly Syntax[]).find(
    ({ kind, name }) => kind === SyntaxKind.MethodDeclaration && name?.text === callee.name!.text,
  )
  return LEVELS.filter((level) => method?.getText().includes(`.${level}(`))
}

/** Returns each text that the expression can yield. */
function textsOf(expression: Syntax | undefined): string[] {
  if (expression === undefined) return [UNKNOWN]
  return valuesOf(expression).flatMap((value) => {
    switch (value.kind) {
      case SyntaxKind.StringLiteral:
      case SyntaxKind.NoSubstitutionTemplateLiteral:
        return value.text
      case SyntaxKind.TemplateExpression:
        return value.head.text + value.templateSpans.map((span) => partOf(span.expression) + span.literal.text).join('')
      case SyntaxKind.BinaryExpression:
        return value.operatorToken.kind === SyntaxKind.PlusToken ? partOf(value.left) + partOf(value.right) : UNKNOWN
      default:
        return UNKNOWN
    }
  })
}

function partOf(expression: Syntax): string {
  const [text, ...others] = textsOf(expression)
  return others.length === 0 ? text! : UNKNOWN
}

/** Returns the expressions that this one chooses from or refers to, or the expression itself. */
function valuesOf(expression: Syntax): Syntax[] {
  const values = referredBy(expression).filter((value) => value !== undefined)
  return values.length === 0 ? [expression] : values.flatMap(valuesOf)
}

function referredBy(expression: Syntax): (Syntax | undefined)[] {
  switch (expression.kind) {
    case SyntaxKind.ConditionalExpression:
      return [expression.whenTrue, expression.whenFalse]
    case SyntaxKind.ParenthesizedExpression:
    case SyntaxKind.AsExpression:
    case SyntaxKind.SatisfiesExpression:
      return [expression.expression]
    case SyntaxKind.ElementAccessExpression:
      return entriesOf(expression.expression).map(({ initializer }) => initializer)
    case SyntaxKind.Identifier:
      return [constantOf(expression)]
    default:
      return []
  }
}

/** Returns the initializer of the `const` that the identifier refers to, if it is declared in the same file. */
function constantOf(identifier: Syntax): Syntax | undefined {
  for (let scope: Node | undefined = identifier.parent; scope !== undefined; scope = scope.parent) {
    const { parameters = [], statements = [] } = scope as Scope
    if (parameters.some(({ name }) => name?.text === identifier.text)) return undefined
    for (const { declarationList } of statements) {
      const declaration = declarationList?.declarations.find(({ name }) => name?.text === identifier.text)
      if (declaration === undefined) continue
      return declarationList!.getText().startsWith('const') ? declaration.initializer : undefined
    }
  }
  return undefined
}

interface Scope extends Node {
  readonly parameters?: readonly Syntax[]
  readonly statements?: readonly { readonly declarationList?: Node & { readonly declarations: readonly Syntax[] } }[]
}

function entriesOf(expression: Syntax): Syntax[] {
  return valuesOf(expression).flatMap(({ properties = [] }) => properties.filter(({ name }) => name !== undefined))
}

function propertyOf({ properties }: Syntax, key: string): Syntax | undefined {
  return properties?.find(({ name }) => name?.text === key)
}
