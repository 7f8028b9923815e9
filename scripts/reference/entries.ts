/** Renders the reference entry for one exported class, function or type, as Markdown. */
import { type Node, SyntaxKind } from 'typescript/ast'
import { type Finding, finding } from '../tidy/source.ts'
import type { Declaration, Declarations, Export } from './exports.ts'

export interface Entry {
  readonly text: string
  readonly isType: boolean
  /** The declarations that lack a doc comment. */
  readonly findings: readonly Finding[]
}

export interface EntryOptions {
  /** Returns the link target of an exported name in the reference, or null for other names. */
  readonly link: (name: string) => string | null
  readonly declarations: Declarations
}

/** These members need no comment, because the description of their class covers them. */
const PLAIN_MEMBERS: readonly string[] = ['', '[Symbol.asyncDispose]']
/** The maximum number of names to list inline. Above this limit, the name of the type is shown instead. */
const NAMES_MAX = 30
const LINE_LENGTH_MAX = 140

export class EntryWriter {
  readonly #exported: Export
  readonly #options: EntryOptions

  constructor(exported: Export, options: EntryOptions) {
    this.#exported = exported
    this.#options = options
  }

  entry(): Entry {
    const { name, isType, unit, declarations } = this.#exported
    const [first] = declarations
    const parts = isType ? this.#typeParts(first) : this.#valueParts()
    // A type may be documented solely by the comments on its fields. An optional field must document its default.
    const isOptional = (member: Declaration): boolean => name.endsWith('Options') && isLeftOut(member)
    const needing = isType
      ? fieldsOf(first).filter(isOptional)
      : [first, ...fieldsOf(first).filter((member) => !isField(member) && !PLAIN_MEMBERS.includes(ownName(member)))]
    const bare = needing.filter((node) => commentOf(node) === '' && !isLaterOverload(node, first))
    return {
      text: [`## ${name}`, ...parts].filter((part) => part !== '').join('\n\n'),
      isType,
      findings: bare.map((node) => {
        const what = node === first ? name : `${name}.${ownName(node)}`
        return finding(unit, node, 'reference', `"${what}" is public but has no doc comment for the reference`)
      }),
    }
  }

  #valueParts(): string[] {
    const { name, declarations } = this.#exported
    const [first] = declarations
    if (first.kind === SyntaxKind.ClassDeclaration) return this.#classParts(first)
    if (first.kind !== SyntaxKind.FunctionDeclaration) return [commentOf(first)]
    const offered = declarations.length === 1 ? declarations : declarations.filter(({ body }) => body === undefined)
    return [...offered.flatMap((overload) => this.#callParts(name, overload)), this.#typesOf(offered)]
  }

  #classParts(declaration: Declaration): string[] {
    const { name, isGiven } = this.#exported
    const variable = name[0]!.toLowerCase() + name.slice(1)
    const members = fieldsOf(declaration)
    const isCreation = ({ kind }: Declaration): boolean => kind === SyntaxKind.Constructor
    const calls = members.filter((member) => !isField(member) && !(isGiven && isCreation(member)))
    const parts = calls.flatMap((member) => {
      if (isCreation(member)) return this.#callParts(`new ${name}`, member)
      const own = ownName(member)
      const owner = has(member, SyntaxKind.StaticKeyword) ? name : variable
      return this.#callParts(`${owner}${own.startsWith('[') ? '' : '.'}${own}`, member)
    })
    return [commentOf(declaration), ...parts, this.#fieldTable(members.filter(isField)), this.#typesOf(calls)]
  }

  #callParts(name: string, call: Declaration): string[] {
    return [code(this.#callText(name, call)), commentOf(call)]
  }

  /** Returns links to the parameter and return types of the calls. */
  #typesOf(calls: readonly Declaration[]): string {
    const names = new Set(calls.flatMap((call) => namesIn(this.#callText('', call))))
    names.delete(this.#exported.name)
    const links = Array.from(names, (name) => [name, this.#options.link(name)]).filter(([, place]) => place !== null)
    return links.length === 0 ? '' : `Types: ${links.map(([name, place]) => `[${name}](${place})`).join(', ')}`
  }

  #typeParts(declaration: Declaration): string[] {
    if (declaration.kind === SyntaxKind.InterfaceDeclaration) {
      const { inherited, fields } = this.#fieldsWithParents(declaration)
      return [commentOf(declaration), ...inherited, this.#fieldTable(fields)]
    }
    const text = this.#typeText(declaration.type)
    // Omit a `typeof` type, because it is meaningless without the code that it refers to.
    if (text.includes('typeof')) return [commentOf(declaration)]
    const isLong = text.length > LINE_LENGTH_MAX && text.startsWith('{')
    return [commentOf(declaration), code(isLong ? text.replaceAll('} | {', '}\n| {') : text)]
  }

  /** Inlines the fields of base types that are not exported. */
  #fieldsWithParents(declaration: Declaration): { inherited: string[]; fields: Declaration[] } {
    const heritage = heritageOf(declaration)
    const left = [...heritage.matchAll(/'(\w+)'/g)].map(([, name]) => name!)
    const without = left.length === 0 ? '' : ` without ${left.map((name) => `\`${name}\``).join(' and ')}`
    const parents = namesIn(heritage).map((name) => {
      const place = this.#options.link(name)
      if (place !== null) return { inherited: [`Also has the fields of [${name}](${place})${without}.`], fields: [] }
      const parent = this.#options.declarations.find(this.#exported.unit, name)?.declarations[0]
      if (parent?.kind !== SyntaxKind.InterfaceDeclaration) return { inherited: [], fields: [] }
      const { inherited, fields } = this.#fieldsWithParents(parent)
      return { inherited, fields: fields.filter((field) => !left.includes(ownName(field))) }
    })
    return {
      inherited: parents.flatMap(({ inherited }) => inherited),
      fields: [...parents.flatMap(({ fields }) => fields), ...fieldsOf(declaration)],
    }
  }

  #fieldTable(fields: readonly Declaration[]): string {
    if (fields.length === 0) return ''
    return `| field | type | meaning |\n| --- | --- | --- |\n${fields.map((field) => this.#fieldRow(field)).join('\n')}`
  }

  #fieldRow(field: Declaration): string {
    const isCall = field.kind === SyntaxKind.MethodSignature
    const type = isCall ? this.#callText('', field) : this.#typeText(field.type)
    const cell = type === '' ? '' : `\`${type.replaceAll('|', '\\|')}\``
    const place = namesIn(type)
      .map((name) => this.#options.link(name))
      .find((found) => found !== null)
    const meaning = commentOf(field)
      .replaceAll(/\s*\n\s*/g, ' ')
      .replaceAll('|', '\\|')
    const name = `\`${ownName(field)}${isLeftOut(field) ? '?' : ''}\``
    return `| ${name} | ${place === undefined ? cell : `[${cell}](${place})`} | ${meaning} |`
  }

  #callText(name: string, { typeParameters, parameters = [], type }: Declaration): string {
    const generic =
      typeParameters === undefined ? '' : `<${typeParameters.map((one) => plainText(one.getText())).join(', ')}>`
    const given = parameters.map((parameter) => {
      const own = parameter.name!.getText()
      const text = this.#typeText(parameter.type)
      return `${/^[{[]/.test(own) ? 'options' : own}${isLeftOut(parameter) ? '?' : ''}${text === '' ? '' : `: ${text}`}`
    })
    return `${name}${generic}(${given.join(', ')})${type === undefined ? '' : `: ${this.#typeText(type)}`}`
  }

  /** Replaces unexported type names with their definitions, if those are short. */
  #typeText(type: Node | undefined): string {
    if (type === undefined) return ''
    const text = plainText(type.getText())
    const listed = text.replaceAll(/(keyof typeof (\w+)|\(typeof (\w+)\)\[number\])/g, (whole, _all, keys, items) => {
      const names = this.#namesOf(keys ?? items)
      return names.length === 0 || names.length > NAMES_MAX ? whole : names.map((name) => `'${name}'`).join(' | ')
    })
    return listed.replaceAll(/(?<![.'\w])[A-Z]\w+(?!['\w<])/g, (name) => {
      if (this.#options.link(name) !== null || name === this.#exported.name) return name
      const alias = this.#options.declarations.find(this.#exported.unit, name)
      const [meant] = alias?.declarations ?? []
      if (alias === null || meant?.kind !== SyntaxKind.TypeAliasDeclaration || meant.typeParameters !== undefined)
        return name
      return new EntryWriter(alias, this.#options).#typeText(meant.type)
    })
  }

  /** The keys of a constant object, or the strings in a constant array. */
  #namesOf(constant: string): string[] {
    const text = plainText(
      this.#options.declarations.find(this.#exported.unit, constant)?.declarations[0].getText() ?? '',
    )
    const value = text.slice(text.indexOf('=') + 1).trim()
    if (value.startsWith('[')) return [...value.matchAll(/'([^']*)'/g)].map(([, name]) => name!)
    return [...value.matchAll(/(?:[{,;] ?)(?:'([^']+)'|(\w+)):/g)].map(([, quoted, plain]) => (quoted ?? plain)!)
  }
}

/**
 * The public members of a class or interface. Applications do not construct errors, so their constructors are omitted.
 */
function fieldsOf(declaration: Declaration): Declaration[] {
  const isError = heritageOf(declaration).includes('extends Error')
  return (declaration.members ?? []).filter((member) => {
    // Skip the implementation signature of an overloaded method, because callers cannot see it.
    if (member.body !== undefined && isLaterOverload(member, declaration)) return false
    const isHidden = [SyntaxKind.PrivateKeyword, SyntaxKind.ProtectedKeyword].some((kind) => has(member, kind))
    if (isHidden || ownName(member).startsWith('#') || rawComment(member).includes('@internal')) return false
    return !isError || (member.kind !== SyntaxKind.Constructor && ownName(member) !== 'name')
  })
}

/** Whether the member is an overload other than the first. The first overload's comment documents all of them. */
function isLaterOverload(member: Declaration, { members = [] }: Declaration): boolean {
  if (member.kind !== SyntaxKind.MethodDeclaration) return false
  const first = members.find((one) => one.kind === member.kind && ownName(one) === ownName(member))!
  return first !== member && first.body === undefined
}

function isField({ kind }: Declaration): boolean {
  return kind !== SyntaxKind.MethodDeclaration && kind !== SyntaxKind.Constructor
}

function isLeftOut({ questionToken, postfixToken, initializer }: Declaration): boolean {
  return questionToken !== undefined || postfixToken !== undefined || initializer !== undefined
}

/** Returns the text on one line, without comments, and without the ubiquitous `readonly`. */
function plainText(text: string): string {
  return text
    .replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
    .replaceAll(/\breadonly /g, '')
    .replaceAll(/([^\s{([,|&;<>=:?])\s*\n\s*(?=[\w'"[])/g, '$1; ')
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/^\| |(?<=[(<]) | (?=[)>])/g, '')
    .replaceAll(/,(?=[)>])/g, '')
}

function namesIn(text: string): string[] {
  return text.replaceAll(/'[^']*'/g, '').match(/\b[A-Z]\w+/g) ?? []
}

function heritageOf({ heritageClauses = [] }: Declaration): string {
  return heritageClauses.map((clause) => plainText(clause.getText())).join(' ')
}

function has({ modifiers = [] }: Declaration, kind: SyntaxKind): boolean {
  return modifiers.some((modifier) => modifier.kind === kind)
}

function ownName(node: Declaration): string {
  return node.name?.getText() ?? ''
}

/** The comment before a declaration, with each paragraph on one line. */
function commentOf(node: Node): string {
  return rawComment(node)
    .replaceAll(/^\s*\* ?/gm, '')
    .trim()
    .replaceAll(/([^\n])\n(?=[^\n -])/g, '$1 ')
}

function rawComment(node: Node): string {
  const before = node.getFullText().slice(0, node.getFullText().indexOf(node.getText()))
  return /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*$/.exec(before)?.[1] ?? ''
}

function code(text: string): string {
  return `\`\`\`ts\n${text}\n\`\`\``
}
