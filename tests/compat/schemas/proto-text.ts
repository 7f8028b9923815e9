/**
 * Converts Protobuf schemas between `.proto` text and compiled descriptors. Some serializers register and fetch descriptors, which a
 * registry translates. Like Confluent's registry, this keeps the synthetic map entry messages.
 */
import protobuf from 'protobufjs'
import descriptor, {
  type IDescriptorProto,
  type IEnumDescriptorProto,
  type IFieldDescriptorProto,
  type IFileDescriptorProto,
} from 'protobufjs/ext/descriptor.js'

const REPEATED = 3

/** In base64. */
export function descriptorOf(text: string): string {
  const { root, package: name = '' } = protobuf.parse(text, { keepCase: true })
  const file = root.toDescriptor('proto3').file!.find((one) => (one.package ?? '') === name)!
  const messages = file.messageType!.map(asCompiled)
  const scope = name === '' ? '' : `.${name}`
  const all = new Set([...namesIn(messages, scope), ...(file.enumType ?? []).map((one) => `${scope}.${one.name}`)])
  const messageType = messages.map((message) => qualified(message, scope, all))
  return Buffer.from(descriptor.FileDescriptorProto.encode({ ...file, messageType }).finish()).toString('base64')
}

/** Matches compiler output: a message's index counts the preceding messages, and the entries of the map `stock` are `StockEntry`. */
function asCompiled(message: IDescriptorProto): IDescriptorProto {
  const isEntry = ({ options }: IDescriptorProto): boolean => options?.mapEntry === true
  const nested = (message.nestedType ?? []).map(asCompiled)
  const entries = nested.filter(isEntry)
  const names = new Set(entries.map(({ name }) => name))
  const renamed = (name: string): string => `${name}Entry`
  return {
    ...message,
    nestedType: [
      ...nested.filter((one) => !isEntry(one)),
      ...entries.map((one) => ({ ...one, name: renamed(one.name!) })),
    ],
    field: (message.field ?? []).map((one) =>
      names.has(one.typeName ?? '') ? { ...one, typeName: renamed(one.typeName!) } : one,
    ),
  }
}

function namesIn(messages: readonly IDescriptorProto[], scope: string): string[] {
  return messages.flatMap(({ name, nestedType, enumType }) => {
    const own = `${scope}.${name}`
    return [own, ...namesIn(nestedType ?? [], own), ...(enumType ?? []).map((one) => `${own}.${one.name}`)]
  })
}

/** Compilers write fully qualified type names. */
function qualified(message: IDescriptorProto, around: string, all: ReadonlySet<string>): IDescriptorProto {
  const scope = `${around}.${message.name}`
  const fullName = (name: string): string => {
    for (let from = scope; ; from = from.slice(0, from.lastIndexOf('.'))) {
      if (all.has(`${from}.${name}`)) return `${from}.${name}`
      if (from === '') return name
    }
  }
  return {
    ...message,
    nestedType: (message.nestedType ?? []).map((one) => qualified(one, scope, all)),
    field: (message.field ?? []).map((one) => {
      const type = one.typeName ? { typeName: fullName(one.typeName) } : {}
      // The library marks repeated fields as unpacked, although proto3 packs them.
      const { options: _options, ...field } = one
      return { ...field, ...type, jsonName: protobuf.util.camelCase(one.name!) }
    }),
  }
}

export function protoText(inBase64: string): string {
  const bytes = Buffer.from(inBase64, 'base64')
  const file = descriptor.FileDescriptorProto.decode(bytes) as unknown as IFileDescriptorProto
  const blocks = [...(file.messageType ?? []).map(messageText), ...(file.enumType ?? []).map(enumText)]
  return `syntax = "proto3";\n${file.package ? `package ${file.package};\n` : ''}${blocks.join('')}`
}

function messageText({ name, nestedType, enumType, field, options }: IDescriptorProto): string {
  const fields = (field ?? []).map((one) => `${fieldType(one)} ${one.name} = ${one.number};\n`)
  const option = options?.mapEntry ? 'option map_entry = true;\n' : ''
  const nested = [...(nestedType ?? []).map(messageText), ...(enumType ?? []).map(enumText)]
  return `message ${name} {\n${option}${nested.join('')}${fields.join('')}}\n`
}

function enumText({ name, value }: IEnumDescriptorProto): string {
  return `enum ${name} {\n${(value ?? []).map((one) => `${one.name} = ${one.number};\n`).join('')}}\n`
}

function fieldType({ type, typeName, label }: IFieldDescriptorProto): string {
  const types = descriptor.FieldDescriptorProto.lookupEnum('Type').valuesById
  return `${label === REPEATED ? 'repeated ' : ''}${typeName || types[Number(type)]!.replace('TYPE_', '').toLowerCase()}`
}
