/** The names that a schema and its imports declare, as one tree, and protoc's rules for resolving a name in a scope. */
import type * as wkt from '@bufbuild/protobuf/wkt'
import { getOrInsert } from '@ottla/base'
import { quoted } from '../../bounded-work.ts'
import { InvalidSchemaError } from '../../definition.ts'
import { addWarning, containerOf, MESSAGE_DEPTH_MAX, type SourceFile } from './source-file.ts'
import { positionOf } from './tokens.ts'

interface Protos {
  package: wkt.FileDescriptorProto
  message: wkt.DescriptorProto
  field: wkt.FieldDescriptorProto
  oneof: wkt.OneofDescriptorProto
  enum: wkt.EnumDescriptorProto
  'enum value': wkt.EnumValueDescriptorProto
  service: wkt.ServiceDescriptorProto
  method: wkt.MethodDescriptorProto
}
type Kind = keyof Protos

export interface Scope {
  /** The full name, with a leading dot. It is empty for the root. */
  readonly fullName: string
  readonly parent: Scope | null
  readonly members: Map<string, Declaration>
}

export interface Declared<K extends Kind> extends Scope {
  readonly kind: K
  readonly proto: Protos[K]
  readonly parent: Scope
  readonly file: SourceFile
}
export type Declaration = { [K in Kind]: Declared<K> }[Kind]

/** A file whose names have been added to the symbol table. */
export interface DeclaredFile extends SourceFile {
  /** The file's package. */
  readonly scope: Scope
  /** All declarations except packages. A container precedes its members. */
  readonly declarations: readonly Declaration[]
  /** The files and packages whose names this file can use. */
  readonly visible: Set<object>
}

const FULL_NAME_LENGTH_MAX = 511
const PACKAGE_DEPTH_MAX = 101
export const IDENTIFIER = /^[A-Za-z_]\w*$/

export class Symbols {
  readonly #root: Scope = { fullName: '', parent: null, members: new Map() }
  readonly #byProto = new Map<object, Declaration>()
  readonly #values = new Map<Declaration, Map<string, wkt.EnumValueDescriptorProto>>()
  readonly #nestedNames = new Set<string>()

  /** Declares the names of a file. `imports` are the files that it imports, directly or through public imports. */
  declare(source: SourceFile, imports: Iterable<DeclaredFile>): DeclaredFile {
    const declarations: Declaration[] = []
    const visible = new Set<object>()
    const file = { ...source, scope: this.#root, declarations, visible }
    const parts = file.proto.package === '' ? [] : file.proto.package.split('.')
    if (parts.length > PACKAGE_DEPTH_MAX)
      throw new InvalidSchemaError(`A package can have at most ${PACKAGE_DEPTH_MAX} parts`)
    for (const name of parts) {
      const known = file.scope.members.get(name)
      file.scope =
        known?.kind === 'package'
          ? known
          : this.#add(name, { kind: 'package', proto: file.proto, parent: file.scope, file })
    }
    for (const one of [file, ...imports]) {
      visible.add(one.proto)
      for (let scope: Scope | null = one.scope; scope !== null; scope = scope.parent) visible.add(scope)
    }
    const add: Add = (kind, parent) => (proto) => {
      const declaration = this.#add(proto.name, { kind, proto, parent, file })
      declarations.push(declaration)
      this.#byProto.set(proto, declaration)
      return declaration
    }
    declareTypes(file.proto, { scope: file.scope, add, depth: 0 })
    for (const service of file.proto.service) service.method.forEach(add('method', add('service', file.scope)(service)))
    return file
  }

  /** Returns the declaration that corresponds to a descriptor element. */
  of(proto: object): Declaration {
    return this.#byProto.get(proto)!
  }

  /** Finds a full name, which has a leading dot, in any file. */
  find(fullName: string): Declaration | undefined {
    return descend(this.#root, fullName.split('.').slice(1))
  }

  /** The message that is the type of a linked field, or null for a scalar or enum. */
  messageOf({ typeName }: wkt.FieldDescriptorProto): Declared<'message'> | null {
    const type = this.find(typeName)
    return type?.kind === 'message' ? type : null
  }

  enumOf({ typeName }: wkt.FieldDescriptorProto): Declared<'enum'> | null {
    const type = this.find(typeName)
    return type?.kind === 'enum' ? type : null
  }

  /** Finds a value of an enum by its name. */
  valueIn(type: Declared<'enum'>, name: string): wkt.EnumValueDescriptorProto | undefined {
    return getOrInsert(this.#values, type, () => new Map(type.proto.value.map((one) => [one.name, one]))).get(name)
  }

  /** Returns the entry message of a linked map field, or null if the field is not a map. */
  entryOf(field: wkt.FieldDescriptorProto): wkt.DescriptorProto | null {
    const message = this.messageOf(field)?.proto
    return message?.options?.mapEntry ? message : null
  }

  /** Removes the leading dot of a full name, unless the result could resolve to another declaration in some scope. */
  shortened(fullName: string): string {
    return this.#nestedNames.has(fullName.split('.')[1]!) ? fullName : fullName.slice(1)
  }

  /**
   * Looks up the first part of a name from the innermost scope outward, and the other parts only within the first
   * match.
   */
  resolve(name: string, { scope, file, typesOnly }: Lookup): Declaration | string {
    const [first, ...rest] = name.replace(/^\./, '').split('.') as [string, ...string[]]
    const isVisible = (one: Declaration): boolean => file.visible.has(one.kind === 'package' ? one : one.file.proto)
    let hidden: Declaration | undefined
    for (let from: Scope | null = name.startsWith('.') ? this.#root : scope; from !== null; from = from.parent) {
      const start = from.members.get(first)
      if (start === undefined) continue
      const isType = start.kind === 'message' || start.kind === 'enum'
      if (rest.length > 0 ? !isType && start.kind !== 'package' && start.kind !== 'service' : typesOnly && !isType)
        continue
      const found = descend(start, rest)
      if (found !== undefined && isVisible(found)) return found
      hidden ??= found
      if (found === undefined && isVisible(start) && from !== this.#root) {
        return `${quoted(name)} is not declared in ${nameOf(from)}, the innermost scope that has "${first}". Use the full name with a leading dot`
      }
      if (isVisible(start)) break
    }
    if (hidden === undefined)
      return `${quoted(name)} is not declared. Declare it, or import its file and add a reference`
    return `${quoted(name)} is declared in ${quoted(hidden.file.proto.name)}. Import that file`
  }

  #add(name: string, parts: { kind: Kind; proto: Protos[Kind]; parent: Scope; file: SourceFile }): Declaration {
    const { parent, kind } = parts
    const declaration = { ...parts, fullName: `${parent.fullName}.${name}`, members: new Map() } as Declaration
    if (!IDENTIFIER.test(name)) {
      throw new InvalidSchemaError(
        `The ${kind} name ${quoted(name)} is invalid. Use ASCII letters, digits and underscores`,
      )
    }
    if (declaration.fullName.length > FULL_NAME_LENGTH_MAX + 1) {
      throw new InvalidSchemaError(
        `The full name of ${quoted(name)} has more than ${FULL_NAME_LENGTH_MAX} characters. Shorten it`,
      )
    }
    const other = parent.members.get(name)
    if (other !== undefined) {
      const where = other.file === parts.file ? '' : ` in ${quoted(other.file.proto.name)}`
      const clash = `another ${other.kind}${where} has this name. Rename one of them`
      if (kind !== 'enum value' && other.kind !== 'enum value') reject(declaration, clash)
      // A value is always looked up in its own enum, so it never hides another declaration.
      warn(declaration, `${clash}. Enum values belong to the scope that contains their enum`)
      if (kind === 'enum value') return declaration
    }
    parent.members.set(name, declaration)
    if (parent !== this.#root) this.#nestedNames.add(name)
    return declaration
  }
}

interface Lookup {
  readonly scope: Scope
  readonly file: DeclaredFile
  /** Skips declarations that are not messages or enums, such as a field that has the same name as its type. */
  readonly typesOnly: boolean
}

type Add = <K extends Kind>(kind: K, parent: Scope) => (proto: Protos[K]) => Declaration

function declareTypes(
  container: wkt.FileDescriptorProto | wkt.DescriptorProto,
  { scope, add, depth }: { scope: Scope; add: Add; depth: number },
): void {
  const { messages, enums, extensions } = containerOf(container)
  for (const message of messages) {
    const declaration = add('message', scope)(message)
    if (depth === MESSAGE_DEPTH_MAX)
      reject(declaration, `messages can be nested at most ${MESSAGE_DEPTH_MAX} levels deep`)
    message.oneofDecl.forEach(add('oneof', declaration))
    message.field.forEach(add('field', declaration))
    declareTypes(message, { scope: declaration, add, depth: depth + 1 })
  }
  for (const type of enums) {
    add('enum', scope)(type)
    type.value.forEach(add('enum value', scope))
  }
  extensions.forEach(add('field', scope))
}

function descend(start: Scope, names: readonly string[]): Declaration | undefined {
  let scope: Scope | undefined = start
  for (const name of names) scope = scope?.members.get(name)
  return scope?.parent ? (scope as Declaration) : undefined
}

export function nameOf({ fullName }: Scope): string {
  return fullName.slice(1)
}

/** The message that contains a declaration, or null at the top level. */
export function outerMessage({ parent }: Declaration): Declared<'message'> | null {
  return (parent as Declaration).kind === 'message' ? (parent as Declared<'message'>) : null
}

/** Throws an error that names the declaration, and its position if the file is text. */
export function reject(declaration: Declaration, message: string): never {
  throw new InvalidSchemaError(located(declaration, message))
}

/** Records a violation of protoc's rules that leaves the meaning of every record intact. */
export function warn(declaration: Declaration, message: string): void {
  addWarning(declaration.file, () => located(declaration, message))
}

function located(declaration: Declaration, message: string): string {
  const { kind, proto, file } = declaration
  const offset = file.offsets.get(proto)
  const position = offset === undefined ? 'The' : `${positionOf(file.text, offset)},`
  return `${position} ${kind} ${nameOf(declaration)}: ${message}`
}
