/**
 * Normalizes a compiled schema in place by sorting the elements whose order is insignificant. Declared messages keep
 * their indexes.
 */
import type { DescriptorProto, FieldDescriptorProto, FileDescriptorProto } from '@bufbuild/protobuf/wkt'
import type { CompiledSchema } from './compiler.ts'
import { containerOf, oneofIndexOf, Type } from './source-file.ts'
import type { Symbols } from './symbols.ts'

/** Sorts imports, fields, extensions, enum values and reservations. */
export function normalize({ file, symbols }: CompiledSchema): void {
  sortImports(file.proto)
  sortExtensions(file.proto, symbols)
  for (const { kind, proto } of file.declarations) {
    if (kind !== 'message' && kind !== 'enum') continue
    proto.reservedName.sort()
    proto.reservedRange.sort((a, b) => a.start - b.start)
    if (kind === 'enum') {
      // The first value keeps its position because it is the default. The sort is stable, because the first alias of a
      // number is the name used in JSON.
      proto.value = [proto.value[0]!, ...proto.value.slice(1).sort((a, b) => a.number - b.number)]
      continue
    }
    const oneofName = (field: FieldDescriptorProto): string => proto.oneofDecl[oneofIndexOf(field)]?.name ?? ''
    proto.field.sort((a, b) => compareText(oneofName(a), oneofName(b)) || a.number - b.number)
    proto.extensionRange.sort((a, b) => a.start - b.start)
    sortExtensions(proto, symbols)
  }
}

/**
 * Confluent's registry and its Java serializer print oneofs after the other fields, so a schema's identity must not
 * depend on the position of its oneofs.
 */
export function moveOneofsLast({ file, symbols }: CompiledSchema): void {
  for (const { kind, proto } of file.declarations) {
    if (kind !== 'message') continue
    proto.field.sort((a, b) => oneofIndexOf(a) - oneofIndexOf(b))
    reorderImpliedMessages(proto, symbols)
  }
}

function sortImports(file: FileDescriptorProto): void {
  const sorted = file.dependency.toSorted()
  const indexes = new Map(sorted.map((name, index) => [name, index]))
  const moved = (index: number): number => indexes.get(file.dependency[index]!)!
  file.publicDependency = file.publicDependency.map(moved)
  file.weakDependency = file.weakDependency.map(moved)
  file.dependency = sorted
  file.optionDependency.sort()
}

function sortExtensions(container: FileDescriptorProto | DescriptorProto, symbols: Symbols): void {
  container.extension.sort((a, b) => compareText(a.extendee, b.extendee) || a.number - b.number)
  reorderImpliedMessages(container, symbols)
}

/**
 * Reorders the implicit messages of maps and groups among themselves, so that they are in the same order as their
 * fields.
 */
function reorderImpliedMessages(container: FileDescriptorProto | DescriptorProto, symbols: Symbols): void {
  const { messages, extensions } = containerOf(container)
  const implied = [...('field' in container ? container.field : []), ...extensions]
    .filter((field) => field.type === Type.GROUP || symbols.entryOf(field) !== null)
    .map((field) => symbols.messageOf(field)!.proto)
  const isImplied = new Set(implied)
  let next = 0
  for (const [index, message] of messages.entries()) if (isImplied.has(message)) messages[index] = implied[next++]!
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : Number(a > b)
}
