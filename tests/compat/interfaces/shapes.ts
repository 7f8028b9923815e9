/** Copies the compiler's types into plain data, so that the types of two versions can be compared. */
import { isPropertyDeclaration, SyntaxKind } from 'typescript/ast'
import {
  type Signature as CompilerSignature,
  type Symbol as CompilerSymbol,
  type NodeHandle,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Type,
} from 'typescript/sync'

/** A type, as the members of its union. Any other type has one variant. Shapes can be cyclic. */
export type Shape = readonly Variant[]
export type Variant = Atom | Composite | Structure

/** A primitive, a literal, or a type of JavaScript, Node or a library. */
export interface Atom {
  readonly kind: 'atom'
  readonly name: string
  /** The primitive of a literal. */
  readonly base?: string
}

/** A type that is built from others, such as `Promise<T>` or `keyof T`. */
export interface Composite {
  readonly kind: 'composite'
  readonly name: string
  readonly parts: Shape[]
}

export interface Structure {
  readonly kind: 'structure'
  /** Empty for an anonymous type. */
  readonly name: string
  readonly isInstance: boolean
  readonly members: Map<string, Slot>
  readonly signatures: Signature[]
}

/** A property or a parameter. */
export interface Slot {
  readonly shape: Shape
  readonly isOptional: boolean
}

export interface Signature {
  readonly parameters: readonly Slot[]
  readonly result: Shape
}

export class ShapeReader {
  readonly #project: Project
  readonly #variants = new Map<number, Variant>()

  constructor(project: Project) {
    this.#project = project
  }

  shapeOf(type: Type): Shape {
    if (type.isErrorType()) throw new Error('Cannot resolve a type. Run "npm run check:types"')
    return (type.isUnionType() ? type.getTypes() : [type]).map((one) => this.#variants.get(one.id) ?? this.#read(one))
  }

  #read(type: Type): Variant {
    const { checker } = this.#project
    const composition = this.#compositionOf(type)
    if (composition !== null) {
      const [name, ...parts] = composition
      const composite: Composite = { kind: 'composite', name, parts: [] }
      this.#variants.set(type.id, composite)
      composite.parts.push(...parts.map((part) => this.shapeOf(part)))
      return composite
    }
    if (type.isIntersectionType() || (type.isObjectType() && !isForeign(type))) return this.#structureOf(type)
    const name = checker.typeToString(type)
    const atom: Atom = { kind: 'atom', name, ...(type.isLiteralType() && { base: typeof type.value }) }
    this.#variants.set(type.id, atom)
    return atom
  }

  #compositionOf(type: Type): [name: string, ...parts: Type[]] | null {
    const { checker } = this.#project
    if (type.isTypeParameter())
      return ['type parameter', checker.getConstraintOfTypeParameter(type) ?? checker.getUnknownType()]
    if (type.isIndexType()) return ['keyof', type.getTarget()]
    if (type.isIndexedAccessType()) return ['indexed access', type.getObjectType()]
    if (type.isConditionalType()) return ['conditional', type.getTrueType(), type.getFalseType()]
    if (type.isIntersectionType() && !type.getTypes().every((part) => part.isObjectType()))
      return ['intersection', ...type.getTypes()]
    if (!type.isTypeReference()) return null
    const parts = checker.getTypeArguments(type)
    if (checker.isTupleType(type)) return ['tuple', ...parts]
    if (isForeign(type)) return [type.getSymbol()!.name, ...parts]
    // The members of an instance of a generic type are not read, because each method can return yet another instance.
    return type.getTarget().id === type.id ? null : ['generic', type.getTarget(), ...parts]
  }

  #structureOf(type: Type): Structure {
    const { checker } = this.#project
    const symbol = type.getSymbol()
    const named = type.isClassOrInterface() ? symbol : type.getAliasSymbol()
    const structure: Structure = {
      kind: 'structure',
      name: named === undefined || isLibrary(named) ? '' : named.name,
      isInstance: type.isClassOrInterface() && (symbol!.flags & SymbolFlags.Class) !== 0,
      members: new Map(),
      signatures: [],
    }
    this.#variants.set(type.id, structure)
    for (const member of checker.getPropertiesOfType(type).filter((one) => this.#isPublicMember(one))) {
      // The name of a well-known symbol ends in an id that differs between runs.
      structure.members.set(member.name.replace(/^.*@(\w+)@\d+$/, '[Symbol.$1]'), {
        shape: isLibrary(member) ? [] : this.shapeOf(this.#typeOfMember(member)),
        isOptional: (member.flags & SymbolFlags.Optional) !== 0,
      })
    }
    for (const { keyType, valueType } of checker.getIndexInfosOfType(type))
      structure.members.set(`[${checker.typeToString(keyType)}]`, { shape: this.shapeOf(valueType), isOptional: true })
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      const signatures = checker.getSignaturesOfType(type, kind).filter((one) => this.#isPublic(one.declaration))
      structure.signatures.push(...signatures.map((signature) => this.#signatureOf(signature)))
    }
    return structure
  }

  /** Programs compare an error's `name` and `code`, so these keep the literal type that the compiler would widen. */
  #typeOfMember(member: CompilerSymbol): Type {
    const { checker } = this.#project
    const node = ['name', 'code'].includes(member.name) ? member.valueDeclaration?.resolve(this.#project) : undefined
    const isLiteral =
      node !== undefined && isPropertyDeclaration(node) && node.initializer?.kind === SyntaxKind.StringLiteral
    return isLiteral ? checker.getTypeAtLocation(node.initializer!)! : checker.getTypeOfSymbol(member)!
  }

  #signatureOf(signature: CompilerSignature): Signature {
    const { checker } = this.#project
    const parameters = signature.getParameters().map((parameter): Slot => {
      const node: object = parameter.valueDeclaration?.resolve(this.#project) ?? {}
      const isOptional = ['questionToken', 'initializer', 'dotDotDotToken'].some((mark) => Reflect.get(node, mark))
      return { shape: this.shapeOf(checker.getTypeOfSymbol(parameter)!), isOptional }
    })
    return { parameters, result: this.shapeOf(checker.getReturnTypeOfSignature(signature)!) }
  }

  #isPublicMember(member: CompilerSymbol): boolean {
    if (member.name.includes('#')) return false
    return (
      member.declarations.length === 0 || isLibrary(member) || member.declarations.some((one) => this.#isPublic(one))
    )
  }

  /** Whether the package's declaration files let a program use it. */
  #isPublic(declaration: NodeHandle | undefined): boolean {
    const node = declaration?.resolve(this.#project)
    if (node === undefined) return true
    const comment = node.getFullText().slice(0, node.getStart() - node.pos)
    return !comment.includes('@internal') && !node.forEachChild(({ kind }) => kind === SyntaxKind.PrivateKeyword)
  }
}

/** Whether it is a class or an interface of JavaScript, Node or a library. `Readonly<T>` and the like are not. */
function isForeign(type: Type): boolean {
  const symbol = type.getSymbol()
  return symbol !== undefined && (symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface)) !== 0 && isLibrary(symbol)
}

function isLibrary({ declarations }: CompilerSymbol): boolean {
  return declarations.some(({ path }) => path.includes('/node_modules/'))
}
