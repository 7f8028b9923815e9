/** Resolves the behavior that depends on a file's syntax, or on its edition and the `features` options. */
import * as wkt from '@bufbuild/protobuf/wkt'
import { Label, oneofIndexOf, Type } from './source-file.ts'
import { type Declaration, type Declared, outerMessage } from './symbols.ts'

type Feature = 'fieldPresence' | 'enumType' | 'messageEncoding' | 'jsonFormat'

export function isRequired(field: Declared<'field'>): boolean {
  return (
    field.proto.label === Label.REQUIRED ||
    featureOf(field, 'fieldPresence') === wkt.FeatureSet_FieldPresence.LEGACY_REQUIRED
  )
}

/**
 * Whether an edition feature gives the field implicit presence, so that a reader cannot distinguish a zero value from
 * an absent one.
 */
export function hasImplicitPresence(field: Declared<'field'>): boolean {
  const { proto } = field
  if (proto.label === Label.REPEATED || proto.extendee !== '' || oneofIndexOf(proto) >= 0) return false
  return featureOf(field, 'fieldPresence') === wkt.FeatureSet_FieldPresence.IMPLICIT
}

/** Whether a message field, other than a map, uses the delimited encoding of groups. */
export function isDelimited(field: Declared<'field'>): boolean {
  if (field.proto.type !== Type.MESSAGE || outerMessage(field)?.proto.options?.mapEntry)
    return field.proto.type === Type.GROUP
  return featureOf(field, 'messageEncoding') === wkt.FeatureSet_MessageEncoding.DELIMITED
}

export function isClosed(type: Declared<'enum'>): boolean {
  return type.file.proto.syntax === '' || featureOf(type, 'enumType') === wkt.FeatureSet_EnumType.CLOSED
}

/** True if the default JSON names of a message's fields may conflict. */
export function hasLegacyJson(type: Declared<'message'> | Declared<'enum'>): boolean {
  return type.file.proto.syntax === '' || featureOf(type, 'jsonFormat') === wkt.FeatureSet_JsonFormat.LEGACY_BEST_EFFORT
}

/** Returns the innermost setting of a feature, or 0 if the edition's default applies. */
function featureOf(declaration: Declaration, feature: Feature): number {
  for (let from: Declaration | null = declaration; from !== null; from = outerMessage(from)) {
    const value = from.proto.options?.features?.[feature]
    if (value) return value
  }
  return declaration.file.proto.options?.features?.[feature] ?? 0
}
