/**
 * Resolves the types of fields by protoc's rules. protobufjs searches all nested scopes before the enclosing ones, and
 * ignores imports, so it would choose another type of the same name: `Status` in `Order` would mean
 * `Order.Payment.Status` rather than the file's `Status`.
 */
import { getOrInsert } from '@ottla/base'
import protobuf, { type Field, type NamespaceBase, type ReflectionObject } from 'protobufjs'

export interface FileImports {
  readonly all: readonly string[]
  readonly public: readonly string[]
}

/**
 * `files` has the imports for each `filename` in `root`. The types in `google/protobuf/` have no filename, and are
 * visible to all files. A name that protoc would not find is left to protobufjs, because other registries accept such
 * schemas. Throws if a type is missing.
 */
export function resolveTypes(root: protobuf.Root, files: ReadonlyMap<string, FileImports>): void {
  const visibleFiles = new Map<string | null, ReadonlySet<string | null>>()
  const fullName = (name: string, { parent, filename }: Field): string => {
    if (name.startsWith('.')) return name
    const visible = getOrInsert(visibleFiles, filename, () => visibleFrom(filename, files))
    return findType(parent, name.split('.'), visible)?.fullName ?? name
  }
  for (const field of fieldsIn(root)) {
    if (field.extend !== undefined) extend(field, fullName(field.extend, field))
  }
  const fields = fieldsIn(root)
  for (const field of fields) {
    if (!Object.hasOwn(protobuf.types.basic, field.type))
      field.type = fullName(field.type, field.declaringField ?? field)
  }
  root.resolveAll()
  for (const field of fields.filter(isMistakenForGroup)) {
    const internal = field as unknown as { _features: object }
    internal._features = { ...internal._features, message_encoding: 'LENGTH_PREFIXED' }
  }
}

/**
 * protobufjs adds an extension to a message while it parses the file. It looks up the message again if the extension is
 * added again.
 */
function extend(field: Field, message: string): void {
  const { parent, extensionField } = field
  if (!message.startsWith('.') || extensionField?.parent?.fullName === message) return
  parent!.remove(field)
  field.extend = message
  parent!.add(field)
}

function fieldsIn(object: ReflectionObject): Field[] {
  if (object instanceof protobuf.Field) return [object]
  if (!(object instanceof protobuf.Namespace)) return []
  return [...(object instanceof protobuf.Type ? object.fieldsArray : []), ...object.nestedArray.flatMap(fieldsIn)]
}

function visibleFrom(file: string | null, files: ReadonlyMap<string, FileImports>): Set<string | null> {
  if (file === null) return new Set([null])
  const imported = new Set(files.get(file)?.all)
  // The loop also visits the files that it adds.
  for (const one of imported) for (const name of files.get(one)?.public ?? []) imported.add(name)
  return new Set([null, file, ...imported])
}

function findType(
  scope: NamespaceBase | null,
  path: readonly string[],
  visible: ReadonlySet<string | null>,
): ReflectionObject | null {
  if (scope === null) return null
  let found: ReflectionObject | null = scope
  for (const name of path) found = found instanceof protobuf.Namespace ? found.get(name) : null
  if ((found instanceof protobuf.Type || found instanceof protobuf.Enum) && visible.has(found.filename)) return found
  return findType(scope.parent, path, visible)
}

/** protobufjs treats a field as a group if its type has the same simple name as a group in the message. */
function isMistakenForGroup({ name, parent, resolvedType }: Field): boolean {
  const sibling = resolvedType === null ? null : parent?.get(resolvedType.name)
  return (sibling as { group?: boolean } | null)?.group === true && name.toLowerCase() !== sibling!.name.toLowerCase()
}
