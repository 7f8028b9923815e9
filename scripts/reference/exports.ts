/** Resolves the exports of an entry point to their declarations, following re-exports. */
import { type Node, SyntaxKind } from 'typescript/ast'
import { importsOf, isErased, ownPath, type SourceUnit } from '../tidy/source.ts'

/**
 * The fields of declaration nodes in the AST. Declared here because the TypeScript compiler's API types are not stable
 * yet.
 */
export interface Declaration extends Node {
  readonly name?: Node
  readonly modifiers?: readonly Node[]
  readonly type?: Node
  readonly body?: Node
  readonly typeParameters?: readonly Node[]
  readonly parameters?: readonly Declaration[]
  readonly members?: readonly Declaration[]
  /** The `?` tokens of optional parameters and optional fields. */
  readonly questionToken?: Node
  readonly postfixToken?: Node
  readonly initializer?: Node
  readonly heritageClauses?: readonly Node[]
}

export interface Export {
  readonly name: string
  readonly unit: SourceUnit
  /** The declarations of the export. A function with overloads has several. */
  readonly declarations: readonly [Declaration, ...Declaration[]]
  /** Whether this is a type-only export: an interface or a type alias. */
  readonly isType: boolean
  /** Whether applications receive instances from the API instead of constructing them. */
  readonly isGiven: boolean
}

interface ExportStatement extends Node {
  readonly moduleSpecifier?: Node & { readonly text: string }
  readonly exportClause?: Node & {
    readonly elements: readonly (Node & { readonly name: Node; readonly propertyName?: Node })[]
  }
}

const DECLARING: readonly SyntaxKind[] = [
  SyntaxKind.ClassDeclaration,
  SyntaxKind.FunctionDeclaration,
  SyntaxKind.InterfaceDeclaration,
  SyntaxKind.TypeAliasDeclaration,
  SyntaxKind.VariableStatement,
]

export class Declarations {
  readonly #units: ReadonlyMap<string, SourceUnit>

  constructor(units: readonly SourceUnit[]) {
    this.#units = new Map(units.map((unit) => [unit.path, unit]))
  }

  /**
   * Returns the exports of an entry point, ordered by their declaring file. The overloads of a function form one
   * export.
   */
  exportsOf(path: string): Export[] {
    const byName = new Map(this.#exports(this.#unitAt(path)).map((one) => [one.name, one]))
    return [...byName.values()].sort((left, right) => left.unit.path.localeCompare(right.unit.path, 'en'))
  }

  /** Resolves a name that the file declares or imports. Returns null if the name has any other origin. */
  find(unit: SourceUnit, name: string): Export | null {
    const own = declared(unit, name)
    if (own !== null && !extendsNamesake(own)) return own
    const through = importsOf(unit).find(({ node }) => new RegExp(`\\b${name}\\b`).test(node.parent.getText()))
    const from = through === undefined ? null : ownPath(unit, through.specifier)
    if (from !== null) return this.find(this.#unitAt(from), name)
    const wildcards = statementsOf(unit).filter((statement) => statement.getText().startsWith('export * '))
    return wildcards.flatMap((one) => this.#exportedAgain(unit, one)).find((one) => one.name === name) ?? null
  }

  #exports(unit: SourceUnit): Export[] {
    return statementsOf(unit).flatMap((statement) => {
      if (statement.kind === SyntaxKind.ExportDeclaration)
        return this.#exportedAgain(unit, statement as ExportStatement)
      const name = nameOf(statement)
      return name !== null && isExported(statement) ? [declared(unit, name)!] : []
    })
  }

  #exportedAgain(unit: SourceUnit, statement: ExportStatement): Export[] {
    const { moduleSpecifier, exportClause } = statement
    const from = moduleSpecifier === undefined ? unit.path : ownPath(unit, moduleSpecifier.text)
    if (from === null) return []
    if (exportClause === undefined) return this.#exports(this.#unitAt(from))
    return exportClause.elements.map((element) => {
      const { name, propertyName } = element
      const found = this.find(this.#unitAt(from), (propertyName ?? name).getText())
      if (found === null) throw new Error(`Cannot generate the reference: "${name.getText()}" was not found in ${from}`)
      return { ...found, name: name.getText(), isGiven: isErased(statement) || element.getText().startsWith('type ') }
    })
  }

  #unitAt(path: string): SourceUnit {
    const unit = this.#units.get(path)
    if (unit === undefined) throw new Error(`Cannot generate the reference: ${path} is not in the project`)
    return unit
  }
}

function declared(unit: SourceUnit, name: string): Export | null {
  const [first, ...others] = statementsOf(unit).filter((statement) => nameOf(statement) === name)
  if (first === undefined) return null
  const isType = first.kind === SyntaxKind.InterfaceDeclaration || first.kind === SyntaxKind.TypeAliasDeclaration
  return { name, unit, declarations: [first, ...others], isType, isGiven: false }
}

/**
 * Whether a class extends an imported class of the same name. Such a class only changes defaults, so the reference
 * shows the imported class.
 */
function extendsNamesake({ name, unit, declarations: [{ heritageClauses }] }: Export): boolean {
  const base = heritageClauses?.[0]?.getText().replace('extends ', '')
  return base !== undefined && importsOf(unit).some(({ node }) => node.parent.getText().includes(`${name} as ${base}`))
}

function statementsOf(unit: SourceUnit): readonly Declaration[] {
  return (unit.source as Node & { readonly statements: readonly Declaration[] }).statements
}

/**
 * Returns the name that a statement declares, or null if it declares none. If it declares several variables, returns
 * the first.
 */
function nameOf(statement: Declaration): string | null {
  if (!DECLARING.includes(statement.kind)) return null
  if (statement.kind !== SyntaxKind.VariableStatement) return statement.name?.getText() ?? null
  const { declarationList } = statement as Declaration & {
    readonly declarationList: { readonly declarations: readonly Declaration[] }
  }
  return declarationList.declarations[0]?.name?.getText() ?? null
}

function isExported(statement: Declaration): boolean {
  return statement.modifiers?.some(({ kind }) => kind === SyntaxKind.ExportKeyword) === true
}
