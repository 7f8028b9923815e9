/**
 * One Protobuf file during compilation: its descriptor, and the information from its text that a descriptor cannot
 * represent.
 */

import { isFieldSet } from '@bufbuild/protobuf'
import {
  type DescriptorProto,
  type EnumDescriptorProto,
  type FieldDescriptorProto,
  FieldDescriptorProto_Type,
  FieldDescriptorProtoSchema,
  type FileDescriptorProto,
} from '@bufbuild/protobuf/wkt'

export { FieldDescriptorProto_Label as Label, FieldDescriptorProto_Type as Type } from '@bufbuild/protobuf/wkt'

export const FIELD_NUMBER_MAX = 2 ** 29 - 1
export const INT32_MAX = 2 ** 31 - 1
/** The maximum nesting depth of messages, as in protoc. */
export const MESSAGE_DEPTH_MAX = 31
const WARNINGS_MAX = 20

/** The value of an option or default, before its type is resolved. An aggregate is in Protobuf's text format. */
export type Literal =
  | { readonly kind: 'identifier' | 'integer' | 'float'; readonly text: string; readonly isNegative: boolean }
  | { readonly kind: 'string'; readonly bytes: Buffer }
  | { readonly kind: 'aggregate'; readonly text: string }

export interface OptionStatement {
  /** The parts of the name. An extension keeps its parentheses. */
  readonly path: readonly string[]
  readonly value: Literal
  readonly offset: number
}

/**
 * The maps are keyed by descriptor elements. They are empty if the file was supplied as a descriptor rather than as
 * text.
 */
export interface SourceFile {
  readonly proto: FileDescriptorProto
  readonly text: string
  readonly offsets: Map<object, number>
  readonly options: Map<object, OptionStatement[]>
  readonly defaults: Map<FieldDescriptorProto, Literal>
  /** The map entries that were written as `map<K, V>` instead of as messages. */
  readonly impliedEntries: Set<DescriptorProto>
  /**
   * The option statements that the descriptor lacks, because they are undeclared or invalid. The printed text keeps
   * them.
   */
  readonly uninterpreted: Map<object, OptionStatement[]>
  /** The violations of protoc's rules that do not affect decoding. See `addWarning`. */
  readonly warnings: string[]
}

export function sourceFile(proto: FileDescriptorProto, text = ''): SourceFile {
  const parsed = {
    offsets: new Map(),
    options: new Map(),
    defaults: new Map(),
    impliedEntries: new Set<DescriptorProto>(),
  }
  return { proto, text, ...parsed, uninterpreted: new Map(), warnings: [] }
}

/** The message is a function, because finding a position scans the text, and only the first warnings are kept. */
export function addWarning({ warnings }: SourceFile, message: () => string): void {
  if (warnings.length < WARNINGS_MAX) warnings.push(message())
}

/** A file or a message, as the container of types and extensions. */
export interface Container {
  readonly messages: DescriptorProto[]
  readonly enums: EnumDescriptorProto[]
  readonly extensions: FieldDescriptorProto[]
}

export function containerOf(proto: FileDescriptorProto | DescriptorProto): Container {
  const messages = 'nestedType' in proto ? proto.nestedType : proto.messageType
  return { messages, enums: proto.enumType, extensions: proto.extension }
}

/** The keyword of a type, such as `sint32`. */
export function keywordOf(type: FieldDescriptorProto_Type): string {
  return FieldDescriptorProto_Type[type].toLowerCase()
}

export function has(field: FieldDescriptorProto, name: 'type' | 'oneofIndex' | 'defaultValue' | 'jsonName'): boolean {
  return isFieldSet(field, FieldDescriptorProtoSchema.field[name])
}

/** The index of the field's oneof, or -1. The synthetic oneof of a proto3 `optional` field does not count. */
export function oneofIndexOf(field: FieldDescriptorProto): number {
  return has(field, 'oneofIndex') && !field.proto3Optional ? field.oneofIndex : -1
}

export function defaultJsonName(fieldName: string): string {
  return fieldName.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase())
}

export function entryNameOf(fieldName: string): string {
  return `${defaultJsonName(`_${fieldName}`)}Entry`
}
