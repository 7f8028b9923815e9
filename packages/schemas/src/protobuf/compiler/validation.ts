/**
 * Applies protoc's rules to a linked file. A violation is an error if it makes decoding ambiguous or impossible, and
 * otherwise a warning, because Confluent's registry accepts such files. This module contains the rules that span
 * several declarations.
 */

import { isFieldSet } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { getOrInsert } from '@ottla/base'
import { InvalidSchemaError } from '../../definition.ts'
import { checkField } from './field-rules.ts'
import { type OptionOwner, optionOwners } from './options.ts'
import { addWarning } from './source-file.ts'
import { type Declaration, type Declared, type DeclaredFile, nameOf, reject, type Symbols } from './symbols.ts'
import { checkEnum, checkMessage, type NumberRange, rangesOf, rangeWith } from './type-rules.ts'

/** The features with higher field numbers need edition 2024. */
const FEATURE_NUMBER_2023_MAX = 6

export function validate(file: DeclaredFile, symbols: Symbols): void {
  for (const owner of optionOwners(file)) {
    const fault = featureFault(owner, file.proto)
    if (fault === null) continue
    if (owner.kind === 'package' || owner.kind === 'range')
      throw new InvalidSchemaError(`The options of the file are invalid: ${fault}`)
    reject(symbols.of(owner.proto), fault)
  }
  checkRemovedOptions(file)
  for (const declaration of file.declarations) {
    if (declaration.kind === 'message') checkMessage(declaration, symbols)
    else if (declaration.kind === 'enum') checkEnum(declaration, symbols)
    else if (declaration.kind === 'field') checkField(declaration, symbols)
  }
  checkExtensionNumbers(file, symbols)
}

function featureFault({ kind, proto }: OptionOwner, file: wkt.FileDescriptorProto): string | null {
  const features = proto.options?.features
  if (features === undefined) return null
  if (file.syntax !== 'editions')
    return 'features need an edition. Remove the option, or start the file with edition = "2023";'
  for (const field of wkt.FeatureSetSchema.fields.filter((one) => isFieldSet(features, one))) {
    const name = `features.${field.name}`
    if (field.number > FEATURE_NUMBER_2023_MAX && file.edition < wkt.Edition.EDITION_2024)
      return `${name} needs edition 2024`
    if (features[field.localName as 'enumType'] === 0) return `${name} cannot be UNKNOWN. Choose another value`
  }
  const isRequired = features.fieldPresence === wkt.FeatureSet_FieldPresence.LEGACY_REQUIRED
  return kind === 'package' && isRequired ? 'LEGACY_REQUIRED cannot be the default. Set it on single fields' : null
}

function checkRemovedOptions(file: DeclaredFile): void {
  const { options, edition } = file.proto
  const { javaStringCheckUtf8, javaMultipleFiles } = wkt.FileOptionsSchema.field
  const removals = [
    [javaStringCheckUtf8, wkt.Edition.EDITION_2023],
    [javaMultipleFiles, wkt.Edition.EDITION_2024],
  ] as const
  for (const [option, since] of removals) {
    if (edition >= since && options !== undefined && isFieldSet(options, option)) {
      addWarning(file, () => `This edition has no option ${option.name}. Remove it, and use the features in (pb.java)`)
    }
  }
}

function checkExtensionNumbers(file: DeclaredFile, symbols: Symbols): void {
  const extended = new Map<string, { ranges: NumberRange[]; used: Map<number, Declaration> }>()
  for (const field of file.declarations) {
    if (field.kind !== 'field' || field.proto.extendee === '') continue
    const { extendee, number } = field.proto
    const message = symbols.find(extendee) as Declared<'message'>
    const { ranges, used } = getOrInsert(extended, extendee, () => ({ ranges: rangesOf(message), used: new Map() }))
    if (rangeWith(ranges, number)?.kind !== 'extension') {
      reject(
        field,
        `${nameOf(message)} has no extension range with the number ${number}. Use a number from one of its ranges`,
      )
    }
    const other = used.get(number)
    if (other !== undefined)
      reject(field, `the extension ${nameOf(other)} also has the number ${number}. Use a free number`)
    used.set(number, field)
  }
}
